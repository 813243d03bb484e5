//! Evaluates expressions within limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use cel::common::ast::{CallExpr, EntryExpr, Expr, IdedExpr, LiteralValue, operators};

use super::budget::Budget;
use super::value::Value;
use super::{Expression, arithmetic, conversion, functions, names, path, text};

/// How many expressions may be evaluated inside each other, with those of variables. A worker
/// thread has 2 MiB of stack.
const MAX_DEPTH: usize = 160;

/// Why an expression has no value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::policy) enum Failure {
    /// The expression has no value in the API server either.
    Error(String),
    /// Serin cannot tell what the API server would say.
    Unknown(String),
    /// It costs more than Serin allows. The API server counts differently, and may have a value.
    TooExpensive,
}

impl Failure {
    pub(super) fn error<T>(why: impl Into<String>) -> Result<T, Self> {
        Err(Self::Error(why.into()))
    }

    /// The operator or function does not fit the types of its arguments.
    pub(super) fn no_overload<T>() -> Result<T, Self> {
        Self::error("no such overload")
    }
}

/// An entry of `spec.variables`. Its expression is evaluated when it is first used.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::policy) struct Variable {
    pub(in crate::policy) name: String,
    pub(in crate::policy) expression: Expression,
}

/// Evaluates the expressions of one policy for one object.
pub(in crate::policy) struct Evaluator<'a, 'b> {
    /// `object`, `params` and the others.
    globals: BTreeMap<&'static str, Value>,
    variables: &'a [Variable],
    /// The values of the variables that were used.
    values: Vec<Option<Result<Value, Failure>>>,
    /// A variable may use those before it.
    visible: usize,
    /// The variables of macros such as `all`, innermost last.
    pub(super) locals: Vec<(&'a str, Value)>,
    depth: usize,
    pub(super) budget: &'b mut Budget,
}

impl<'a, 'b> Evaluator<'a, 'b> {
    pub(in crate::policy) fn new(
        globals: BTreeMap<&'static str, Value>,
        variables: &'a [Variable],
        budget: &'b mut Budget,
    ) -> Self {
        Self {
            globals,
            variables,
            values: vec![None; variables.len()],
            visible: variables.len(),
            locals: Vec::new(),
            depth: 0,
            budget,
        }
    }

    /// Evaluates an expression.
    ///
    /// # Errors
    /// If it has no value, or costs too much.
    pub(in crate::policy) fn evaluate(&mut self, expression: &'a Expression) -> Result<Value, Failure> {
        self.budget.begin()?;
        self.value(&expression.root)
    }

    pub(super) fn value(&mut self, expression: &'a IdedExpr) -> Result<Value, Failure> {
        self.budget.spend(1)?;
        if self.depth == MAX_DEPTH {
            return Err(Failure::Unknown("it is nested too deeply".to_owned()));
        }
        self.depth += 1;
        let value = self.value_of(expression);
        self.depth -= 1;
        known(value?)
    }

    fn value_of(&mut self, expression: &'a IdedExpr) -> Result<Value, Failure> {
        match &expression.expr {
            Expr::Literal(literal) => Ok(literal_value(literal)),
            Expr::Ident(name) => self.named(name),
            Expr::Select(select) if self.is_variables(&select.operand) => self.variable(&select.field),
            Expr::Select(_) if self.is_in_package(expression) => {
                let name = path(expression).unwrap_or_default();
                names::type_named(&name).map_or_else(|| unsupported(&name), |name| Ok(Value::Type(name)))
            }
            Expr::Select(select) => select_from(&self.value(&select.operand)?, &Value::string(&select.field)),
            Expr::Call(call) => self.call(call),
            Expr::List(list) => {
                let mut items = Vec::new();
                for (index, element) in list.elements.iter().enumerate() {
                    match self.value(element)? {
                        Value::Optional(value) if list.optional_indices.contains(&index) => {
                            items.extend(value.as_deref().cloned());
                        }
                        value => items.push(value),
                    }
                }
                Ok(Value::list(items))
            }
            Expr::Map(map) => {
                let mut entries = BTreeMap::new();
                for entry in &map.entries {
                    let EntryExpr::MapEntry(entry) = &entry.expr else { return unsupported("messages") };
                    let Value::String(key) = self.value(&entry.key)? else {
                        return unsupported("maps with keys other than strings");
                    };
                    let value = match self.value(&entry.value)? {
                        Value::Optional(None) if entry.optional => continue,
                        Value::Optional(Some(value)) if entry.optional => Value::clone(&value),
                        value => value,
                    };
                    entries.insert(key, value);
                }
                Ok(Value::Map(Arc::new(entries)))
            }
            Expr::Struct(_) | Expr::Comprehension(_) => unsupported("messages"),
            Expr::Unspecified => unsupported("expressions of this length or depth"),
        }
    }

    fn local(&self, name: &str) -> Option<&Value> {
        self.locals.iter().rev().find(|(local, _)| *local == name).map(|(_, value)| value)
    }

    /// Whether the expression is the name `variables`, whose fields are evaluated one by one.
    fn is_variables(&self, expression: &IdedExpr) -> bool {
        matches!(&expression.expr, Expr::Ident(name) if name == "variables" && self.local(name).is_none())
    }

    /// Whether the expression is a name such as `google.protobuf.Duration`.
    fn is_in_package(&self, expression: &IdedExpr) -> bool {
        match &expression.expr {
            Expr::Select(select) => self.is_in_package(&select.operand),
            Expr::Ident(name) => names::is_package(name) && self.local(name).is_none(),
            _ => false,
        }
    }

    fn named(&self, name: &str) -> Result<Value, Failure> {
        let name = name.trim_start_matches('.');
        if let Some(value) = self.local(name).or_else(|| self.globals.get(name)) {
            return Ok(value.clone());
        }
        match names::type_named(name) {
            Some(name) => Ok(Value::Type(name)),
            None if name == "variables" => unsupported("`variables` without the name of one"),
            None => Failure::error(format!("undeclared reference to '{name}'")),
        }
    }

    /// The value of `variables.name`.
    fn variable(&mut self, name: &str) -> Result<Value, Failure> {
        let variables = &self.variables[..self.visible];
        let Some(index) = variables.iter().rposition(|variable| variable.name == name) else {
            return Failure::error(format!("undefined field 'variables.{name}'"));
        };
        if let Some(value) = &self.values[index] {
            return value.clone();
        }
        let (visible, locals) = (std::mem::replace(&mut self.visible, index), std::mem::take(&mut self.locals));
        let value = self.value(&variables[index].expression.root);
        (self.visible, self.locals) = (visible, locals);
        let value = value.map_err(|failure| match failure {
            Failure::Error(why) => Failure::Error(format!("composited variable {name:?} fails to evaluate: {why}")),
            other => other,
        });
        self.values[index] = Some(value.clone());
        value
    }

    fn call(&mut self, call: &'a CallExpr) -> Result<Value, Failure> {
        let CallExpr { func_name: name, target, args } = call;
        match (name.as_str(), target.as_deref(), &args[..]) {
            _ if !names::is_function(name) => unsupported(&format!("the function {name}()")),
            ("has", None, [field]) => self.has(field),
            (operators::OPT_SELECT, None, [operand, field]) if self.is_variables(operand) => {
                let name = conversion::to_text(&self.value(field)?)?;
                Ok(Value::optional(Some(self.variable(&name)?)))
            }
            (operators::CONDITIONAL, None, [condition, then, otherwise]) => {
                let is_true = self.boolean(condition)?;
                self.value(if is_true { then } else { otherwise })
            }
            (operators::LOGICAL_AND, None, terms) => self.fold(false, terms.iter(), Self::boolean).map(Value::Bool),
            (operators::LOGICAL_OR, None, terms) => self.fold(true, terms.iter(), Self::boolean).map(Value::Bool),
            (_, Some(IdedExpr { expr: Expr::Ident(library), .. }), args)
                if names::is_library(library) && self.local(library).is_none() =>
            {
                self.function(&format!("{library}.{name}"), args)
            }
            (_, Some(target), args) => match self.call_macro(name, target, args) {
                Some(value) => value,
                None => self.function(&format!(".{name}"), std::iter::once(target).chain(args)),
            },
            (_, None, args) => self.function(name, args),
        }
    }

    /// Calls a function that needs the values of all its arguments.
    fn function(&mut self, name: &str, args: impl IntoIterator<Item = &'a IdedExpr>) -> Result<Value, Failure> {
        let args = args.into_iter().map(|argument| self.value(argument)).collect::<Result<Vec<_>, _>>()?;
        if let Some(value) = look_up(name, &args) {
            self.budget.spend(args.iter().filter(|key| matches!(key, Value::String(_))).map(Value::len).sum())?;
            return value;
        }
        if let Some(value) = text::search(name, &args, self.budget)? {
            return Ok(value);
        }
        self.budget.spend(args.iter().map(Value::len).sum())?;
        match (name, &args[..]) {
            (operators::EQUALS, [a, b]) => self.is_equal(a, b).map(Value::Bool),
            (operators::NOT_EQUALS, [a, b]) => self.is_equal(a, b).map(|is_equal| Value::Bool(!is_equal)),
            (operators::IN, [item, Value::List(items)]) => {
                Ok(Value::Bool(self.position(item, items.iter().enumerate())?.is_some()))
            }
            (".indexOf", [Value::List(items), item]) => Ok(index(self.position(item, items.iter().enumerate())?)),
            (".lastIndexOf", [Value::List(items), item]) => {
                Ok(index(self.position(item, items.iter().enumerate().rev())?))
            }
            ("sets.contains", [Value::List(all), Value::List(some)]) => self.contains_all(all, some).map(Value::Bool),
            ("sets.equivalent", [Value::List(a), Value::List(b)]) => {
                Ok(Value::Bool(self.contains_all(a, b)? && self.contains_all(b, a)?))
            }
            ("sets.intersects", [Value::List(a), Value::List(b)]) => {
                for item in a.iter() {
                    if self.position(item, b.iter().enumerate())?.is_some() {
                        return Ok(Value::Bool(true));
                    }
                }
                Ok(Value::Bool(false))
            }
            _ => match arithmetic::operate(name, &args) {
                Some(value) => value,
                None => functions::call(name, &args, self.budget),
            },
        }
    }

    /// Whether two values are equal. Values of different types are not, except for numbers.
    fn is_equal(&mut self, a: &Value, b: &Value) -> Result<bool, Failure> {
        self.budget.spend(1 + a.len().min(b.len()))?;
        Ok(match (a, b) {
            (Value::Opaque(_) | Value::Unknown(_), _) => known(a.clone()).map(|_| false)?,
            (_, Value::Opaque(_) | Value::Unknown(_)) => known(b.clone()).map(|_| false)?,
            (Value::Null, Value::Null) => true,
            (Value::List(a), Value::List(b)) => a.len() == b.len() && self.all_equal(a.iter().zip(b.iter()))?,
            (Value::Map(a), Value::Map(b)) => a.keys().eq(b.keys()) && self.all_equal(a.values().zip(b.values()))?,
            (Value::Optional(a), Value::Optional(b)) => match (a, b) {
                (Some(a), Some(b)) => self.is_equal(a, b)?,
                (a, b) => a.is_none() && b.is_none(),
            },
            (Value::Quantity(a), Value::Quantity(b)) => a.compare(*b).is_eq(),
            (Value::Version(a), Value::Version(b)) => a.cmp_precedence(b).is_eq(),
            (Value::Type(a), Value::Type(b)) => a == b,
            (a, b) => a.compare(b).is_some_and(std::cmp::Ordering::is_eq),
        })
    }

    fn all_equal<'v>(&mut self, pairs: impl Iterator<Item = (&'v Value, &'v Value)>) -> Result<bool, Failure> {
        self.fold(false, pairs, |this, (a, b)| this.is_equal(a, b))
    }

    fn position<'v>(
        &mut self,
        item: &Value,
        items: impl Iterator<Item = (usize, &'v Value)>,
    ) -> Result<Option<usize>, Failure> {
        for (index, other) in items {
            if self.is_equal(item, other)? {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }

    fn contains_all(&mut self, all: &[Value], some: &[Value]) -> Result<bool, Failure> {
        for item in some {
            if self.position(item, all.iter().enumerate())?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn boolean(&mut self, expression: &'a IdedExpr) -> Result<bool, Failure> {
        match self.value(expression)? {
            Value::Bool(value) => Ok(value),
            _ => Failure::no_overload(),
        }
    }

    /// `&&` or `||`. One term that is `decisive` outweighs failures of all others.
    pub(super) fn fold<T>(
        &mut self,
        decisive: bool,
        terms: impl Iterator<Item = T>,
        mut term_value: impl FnMut(&mut Self, T) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        let mut failure = None;
        for term in terms {
            match term_value(self, term) {
                Ok(value) if value == decisive => return Ok(decisive),
                Ok(_) => {}
                Err(Failure::TooExpensive) => return Err(Failure::TooExpensive),
                Err(unknown @ Failure::Unknown(_)) => failure = Some(unknown),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        failure.map_or(Ok(!decisive), Err)
    }

    /// `has(a.b)`.
    fn has(&mut self, field: &'a IdedExpr) -> Result<Value, Failure> {
        let Expr::Select(select) = &field.expr else {
            return Err(Failure::Unknown("invalid argument to has() macro".to_owned()));
        };
        if self.is_variables(&select.operand) {
            return self.variable(&select.field).map(|_| Value::Bool(true));
        }
        let operand = self.value(&select.operand)?;
        let operand = if let Value::Optional(Some(value)) = &operand { value } else { &operand };
        Ok(Value::Bool(find(operand, &Value::string(&select.field))?.is_some()))
    }
}

/// A position in a list, or -1.
pub(super) fn index(position: Option<usize>) -> Value {
    Value::Int(position.and_then(|position| i64::try_from(position).ok()).unwrap_or(-1))
}

pub(super) fn unsupported<T>(what: &str) -> Result<T, Failure> {
    Err(Failure::Unknown(format!("Serin does not support {what}")))
}

fn known(value: Value) -> Result<Value, Failure> {
    match value {
        Value::Opaque(name) | Value::Unknown(name) => {
            Err(Failure::Unknown(format!("only the API server knows {name}")))
        }
        value => Ok(value),
    }
}

/// The operators that read one entry of a map or list, whatever its size. `None`: it is none.
fn look_up(name: &str, args: &[Value]) -> Option<Result<Value, Failure>> {
    Some(match (name, args) {
        (operators::IN, [key, map @ Value::Map(_)]) => find(map, key).map(|found| Value::Bool(found.is_some())),
        (operators::INDEX, [value, index])
        | (operators::OPT_SELECT | operators::OPT_INDEX, [value @ Value::Optional(_), index]) => {
            select_from(value, index)
        }
        (operators::OPT_SELECT | operators::OPT_INDEX, [value, index]) => find(value, index).map(Value::optional),
        _ => return None,
    })
}

/// A field or an item, if it is known whether there is one.
fn find(value: &Value, index: &Value) -> Result<Option<Value>, Failure> {
    if let (Value::List(_), Value::String(_)) = (value, index) {
        return Failure::error("unsupported index type 'string' in list");
    }
    match known(value.clone())?.get(index) {
        Some(unknown @ Value::Unknown(_)) => known(unknown).map(Some),
        found => Ok(found),
    }
}

/// `value.field` or `value[index]`.
fn select_from(value: &Value, index: &Value) -> Result<Value, Failure> {
    if let Value::Optional(inner) = value {
        return inner.as_ref().map_or(Ok(None), |inner| find(inner, index)).map(Value::optional);
    }
    value.get(index).ok_or_else(|| {
        let index = conversion::to_text(index).unwrap_or_default();
        let what = if matches!(value, Value::List(_)) { "index out of bounds" } else { "no such key" };
        Failure::Error(format!("{what}: {index}"))
    })
}

fn literal_value(literal: &LiteralValue) -> Value {
    match literal {
        LiteralValue::Null => Value::Null,
        LiteralValue::Boolean(value) => Value::Bool(*value.inner()),
        LiteralValue::Int(value) => Value::Int(*value.inner()),
        LiteralValue::UInt(value) => Value::Uint(*value.inner()),
        LiteralValue::Double(value) => Value::Double(*value.inner()),
        LiteralValue::String(value) => Value::string(value.inner()),
        LiteralValue::Bytes(value) => Value::Bytes(value.inner().into()),
    }
}
