//! Finds the mistakes in an expression that show without a type check. The API server refuses a
//! policy with one of them, even in a part that is never evaluated.

use std::collections::BTreeSet;

use cel::common::ast::{CallExpr, EntryExpr, Expr, IdedExpr, LiteralValue, operators};

use super::names::{FUNCTIONS, is_function, is_library, is_package, type_named};
use super::{Expression, macros, parts};
use serin_base::spelling::did_you_mean;

/// A reason why the API server most likely refuses an expression.
pub(in crate::policy) struct LikelyMistake {
    pub(in crate::policy) message: String,
    pub(in crate::policy) hint: Option<String>,
}

impl Expression {
    /// A name that is neither one of `known` nor declared by the expression. It is most likely a
    /// typo.
    pub(in crate::policy) fn undeclared(&self, known: &[&'static str]) -> Option<&str> {
        let (mut used, mut declared) = (Vec::new(), BTreeSet::from_iter(known.iter().copied()));
        add_names(&self.root, &mut used, &mut declared);
        let is_built_in = |name: &str| is_library(name) || is_package(name) || type_named(name).is_some();
        used.into_iter().find(|name| !declared.contains(name) && !is_built_in(name))
    }

    /// The first unknown function, or the first types that do not fit together.
    pub(in crate::policy) fn likely_mistake(&self) -> Option<LikelyMistake> {
        mistake_in(&self.root)
    }
}

fn add_names<'e>(expression: &'e IdedExpr, used: &mut Vec<&'e str>, declared: &mut BTreeSet<&'e str>) {
    match &expression.expr {
        Expr::Ident(name) => used.push(name.trim_start_matches('.')),
        // It may be a new macro, or belong to a new library.
        Expr::Call(call) if !is_function(&call.func_name) => {
            declared.extend(parts(expression).into_iter().filter_map(macros::name_of));
        }
        Expr::Call(call) => declared.extend(macros::declared_by(call)),
        _ => {}
    }
    parts(expression).into_iter().for_each(|part| add_names(part, used, declared));
}

fn mistake_in(expression: &IdedExpr) -> Option<LikelyMistake> {
    let own = match &expression.expr {
        Expr::Call(CallExpr { func_name: name, .. }) if !is_function(name) => Some(LikelyMistake {
            message: format!(
                "unknown function `{name}`: Serin cannot evaluate it, and the API server may refuse the policy"
            ),
            hint: did_you_mean(name, FUNCTIONS.iter().copied()),
        }),
        // Its arguments may mix types.
        Expr::Call(call) if call.func_name == "format" => return None,
        Expr::Call(call) if [operators::EQUALS, operators::NOT_EQUALS].contains(&call.func_name.as_str()) => {
            mixed("comparison", call.args.iter().filter_map(type_of).filter(|name| *name != "dyn"))
        }
        Expr::List(list) if list.optional_indices.is_empty() => mixed("list", list.elements.iter().filter_map(type_of)),
        Expr::Map(map) => {
            let types = map.entries.iter().filter_map(|entry| match &entry.expr {
                EntryExpr::MapEntry(entry) if !entry.optional => type_of(&entry.value),
                _ => None,
            });
            mixed("map", types)
        }
        _ => None,
    };
    own.or_else(|| parts(expression).into_iter().find_map(mistake_in))
}

fn mixed(what: &str, mut types: impl Iterator<Item = &'static str>) -> Option<LikelyMistake> {
    let first = types.next()?;
    types.find(|other| *other != first).map(|other| LikelyMistake {
        message: format!("the API server refuses a {what} with the types {first} and {other}"),
        hint: Some("convert one of the values, for example with string() or dyn()".to_owned()),
    })
}

/// The type of a literal, or of a field of an object.
fn type_of(expression: &IdedExpr) -> Option<&'static str> {
    match &expression.expr {
        Expr::Literal(LiteralValue::Boolean(_)) => Some("bool"),
        Expr::Literal(LiteralValue::Int(_)) => Some("int"),
        Expr::Literal(LiteralValue::UInt(_)) => Some("uint"),
        Expr::Literal(LiteralValue::Double(_)) => Some("double"),
        Expr::Literal(LiteralValue::String(_)) => Some("string"),
        Expr::Ident(name) => ["object", "oldObject", "params"].contains(&name.as_str()).then_some("dyn"),
        Expr::Select(select) => type_of(&select.operand),
        _ => None,
    }
}
