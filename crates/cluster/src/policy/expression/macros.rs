//! Macros such as `all` and `map`: functions whose arguments are the names of variables, and
//! expressions with them.

use std::collections::BTreeMap;
use std::sync::Arc;

use cel::common::ast::{CallExpr, Expr, IdedExpr};

use super::evaluate::{Evaluator, Failure, index, unsupported};
use super::value::Value;

/// The macros for lists and maps.
const COMPREHENSIONS: [&str; 10] = [
    "all",
    "exists",
    "exists_one",
    "existsOne",
    "filter",
    "map",
    "transformList",
    "transformMap",
    "transformMapEntry",
    "sortBy",
];

/// The variables that a macro may declare: its first arguments.
pub(super) fn declared_by(call: &CallExpr) -> impl Iterator<Item = &str> {
    let is_macro = COMPREHENSIONS.contains(&call.func_name.as_str()) || call.func_name.starts_with("opt");
    call.args.iter().take(if is_macro { 2 } else { 0 }).filter_map(name_of)
}

/// The name, if the expression is nothing else.
pub(super) fn name_of(expression: &IdedExpr) -> Option<&str> {
    match &expression.expr {
        Expr::Ident(name) => Some(name.as_str()),
        _ => None,
    }
}

impl<'a> Evaluator<'a, '_> {
    /// Calls a macro. `None`: it is a function.
    pub(super) fn call_macro(
        &mut self,
        name: &str,
        target: &'a IdedExpr,
        args: &'a [IdedExpr],
    ) -> Option<Result<Value, Failure>> {
        // The default is evaluated only if it is needed.
        if let ("or" | "orValue", [default]) = (name, args) {
            return Some(self.value(target).and_then(|value| match value {
                Value::Optional(None) => self.value(default),
                Value::Optional(Some(value)) if name == "orValue" => Ok(Value::clone(&value)),
                // As in the API server, this includes a value that is not optional.
                value => Ok(value),
            }));
        }
        if let ("optMap" | "optFlatMap", [variable, result]) = (name, args) {
            let variable = name_of(variable)?;
            return Some(self.value(target).and_then(|value| match value {
                Value::Optional(None) => Ok(Value::Optional(None)),
                Value::Optional(Some(value)) => {
                    let result = self.with([(variable, Value::clone(&value))], result, Self::value)?;
                    Ok(if name == "optMap" { Value::optional(Some(result)) } else { result })
                }
                _ => Failure::no_overload(),
            }));
        }
        let variable = name_of(args.first().filter(|_| COMPREHENSIONS.contains(&name))?)?;
        // `map(x, condition, result)` has three arguments, and only one variable.
        let second = args.get(1).filter(|_| args.len() > 2 && name != "map").and_then(name_of);
        let rest = &args[1 + usize::from(second.is_some())..];
        Some(self.value(target).and_then(|range| self.comprehend(name, &range, (variable, second), rest)))
    }

    fn comprehend(
        &mut self,
        name: &str,
        range: &Value,
        (first, second): (&'a str, Option<&'a str>),
        expressions: &'a [IdedExpr],
    ) -> Result<Value, Failure> {
        let items: Vec<(Value, Value)> = match range {
            Value::List(items) => items.iter().enumerate().map(|(at, item)| (index(Some(at)), item.clone())).collect(),
            Value::Map(map) => map.iter().map(|(key, value)| (Value::String(Arc::clone(key)), value.clone())).collect(),
            _ => return Failure::no_overload(),
        };
        self.budget.spend(items.len())?;
        let is_list = matches!(range, Value::List(_));
        // A single variable has the items of a list, or the keys of a map.
        let locals = |(key, value): &(Value, Value)| match second {
            Some(second) => vec![(first, key.clone()), (second, value.clone())],
            None => vec![(first, if is_list { value.clone() } else { key.clone() })],
        };
        match (name, expressions) {
            ("all" | "exists", [condition]) => {
                let holds = |this: &mut Self, item: &_| this.with(locals(item), condition, Self::boolean);
                self.fold(name == "exists", items.iter(), holds).map(Value::Bool)
            }
            ("exists_one" | "existsOne", [condition]) => {
                let mut count = 0;
                for item in &items {
                    count += u32::from(self.with(locals(item), condition, Self::boolean)?);
                }
                Ok(Value::Bool(count == 1))
            }
            ("filter" | "map" | "transformList" | "transformMap" | "transformMapEntry", [.., last])
                if expressions.len() <= 2 =>
            {
                let is_filter = name == "filter";
                let condition = expressions.first().filter(|_| is_filter || expressions.len() == 2);
                let mut found = Vec::new();
                for item in &items {
                    if let Some(condition) = condition
                        && !self.with(locals(item), condition, Self::boolean)?
                    {
                        continue;
                    }
                    // The result of a filter is its variable.
                    let value =
                        if is_filter { locals(item).remove(0).1 } else { self.with(locals(item), last, Self::value)? };
                    found.push((&item.0, value));
                }
                match name {
                    "transformMap" => map_of(found),
                    "transformMapEntry" => self.merge(found.iter().map(|(_, entries)| entries)),
                    _ => Ok(Value::list(found.into_iter().map(|(_, value)| value))),
                }
            }
            _ => unsupported(&format!("{name}() with these arguments")),
        }
    }

    /// One map with the entries of several.
    fn merge<'v>(&mut self, maps: impl Iterator<Item = &'v Value>) -> Result<Value, Failure> {
        let mut all = BTreeMap::new();
        for map in maps {
            let Value::Map(map) = map else { return Failure::no_overload() };
            self.budget.spend(map.len())?;
            for (key, value) in map.iter() {
                if all.insert(Arc::clone(key), value.clone()).is_some() {
                    return Failure::error(format!("insert failed: key {key} already exists"));
                }
            }
        }
        Ok(Value::Map(Arc::new(all)))
    }

    /// Evaluates an expression with variables of a macro.
    fn with<T>(
        &mut self,
        locals: impl IntoIterator<Item = (&'a str, Value)>,
        expression: &'a IdedExpr,
        evaluate: impl FnOnce(&mut Self, &'a IdedExpr) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let outer = self.locals.len();
        self.locals.extend(locals);
        let value = evaluate(self, expression);
        self.locals.truncate(outer);
        value
    }
}

fn map_of(entries: Vec<(&Value, Value)>) -> Result<Value, Failure> {
    let entries = entries.into_iter().map(|(key, value)| match key {
        Value::String(key) => Ok((Arc::clone(key), value)),
        _ => unsupported("maps with keys other than strings"),
    });
    entries.collect::<Result<_, _>>().map(|map| Value::Map(Arc::new(map)))
}
