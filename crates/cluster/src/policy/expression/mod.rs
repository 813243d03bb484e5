//! Expressions of the Common Expression Language (CEL), with the functions of Kubernetes.
//!
//! The `cel` crate parses expressions, and this module evaluates them. Anyone who can push can
//! write a policy, so each step has a cost, as in the API server.
//!
//! # Why Serin does not use the interpreter of `cel`
//!
//! As of `cel` 0.16, the interpreter has these problems:
//!
//! * It limits iterations and time, but not memory. It copies each value that it puts into a list
//!   or an optional. For a string of 1 MB and 10,000 numbers, `numbers.map(n, text)` needs 10 GB.
//!   A single call of `text.replace('', text)` needs even more.
//! * Charging for those copies stops ordinary policies. For a ConfigMap with 1,000 keys,
//!   `object.data.all(k, object.?data[k].orValue('') != '')` copies the whole map for each key.
//! * Some results differ from those of the API server. `has(oldObject.metadata)` fails if
//!   `oldObject` is null, and `optional.of(1).orValue(object.missing)` fails on the unused default.
//! * It has no unknown values, which Serin needs for fields that only the API server knows. `==`
//!   cannot report that an operand is unknown, and `||` keeps only the last of two errors. An
//!   unknown result could thus deny an object that the API server accepts.
//!
//! Field selection, operators and loops are built in, and have no hook for their cost. Rewriting
//! them into calls of registered functions would keep most of this module, and add a conversion
//! of values.

mod budget;
mod conversion;
mod evaluate;
mod functions;
mod macros;
mod mistakes;
mod names;
mod arithmetic;
mod pattern;
mod quantity;
mod text;
mod time;
mod value;

#[cfg(test)]
mod tests;

use std::panic::catch_unwind;
use std::thread;

use cel::Env;
use cel::common::ast::{EntryExpr, Expr, IdedExpr, LiteralValue, MapExpr, StructExpr, operators};

pub(super) use budget::Budget;
pub(super) use evaluate::{Evaluator, Failure, Variable};
pub(super) use mistakes::LikelyMistake;
pub(super) use value::Value;

/// Longer expressions are not evaluated. Those in real policies have a few hundred characters.
const MAX_BYTES: usize = 16 << 10;

/// How deeply an expression may be nested. Each level takes stack when it is evaluated.
const MAX_DEPTH: usize = 64;

/// The parser takes up to 200 KB of stack for each level in a debug build, and stops at 96 levels.
const PARSER_STACK: usize = 64 << 20;

/// A parsed expression.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Expression {
    /// As it was written.
    pub(super) source: String,
    root: IdedExpr,
}

impl Expression {
    /// Parses expressions, each of which may fail with the reason.
    pub(super) fn parse_all(sources: &[&str]) -> Vec<Result<Self, String>> {
        let parse_one =
            |source: &str| catch_unwind(|| Self::parse(source)).unwrap_or_else(|_| Err("the parser failed".to_owned()));
        let parse = || sources.iter().map(|source| parse_one(source)).collect();
        let parsed = thread::scope(|scope| {
            let parser = thread::Builder::new().stack_size(PARSER_STACK).spawn_scoped(scope, parse).ok()?;
            parser.join().ok()
        });
        parsed.unwrap_or_else(|| vec![Err("the parser did not start".to_owned()); sources.len()])
    }

    fn parse(source: &str) -> Result<Self, String> {
        if source.len() > MAX_BYTES {
            return Ok(Self::too_large(source));
        }
        // Without macros, `all` and the others stay calls.
        let root = match Env::default().parser().parse(source) {
            Ok(root) => root,
            Err(errors) if errors.errors.iter().any(|error| error.msg.contains("Recursion limit")) => {
                return Ok(Self::too_large(source));
            }
            Err(errors) => {
                let first = errors.errors.first();
                let message = first.map_or("", |error| error.msg.trim_start_matches("Syntax error: "));
                // The rest lists all tokens that would fit.
                return Err(format!("syntax error: {}", message.split(" expecting ").next().unwrap_or_default()));
            }
        };
        if depth(&root) > MAX_DEPTH {
            return Ok(Self::too_large(source));
        }
        Ok(Self { source: source.to_owned(), root })
    }

    /// An expression beyond the limits of Serin. It may be within those of the API server.
    pub(super) fn too_large(source: &str) -> Self {
        Self { source: source.to_owned(), root: IdedExpr { id: 0, expr: Expr::Unspecified } }
    }

    /// The number of its levels.
    pub(super) fn depth(&self) -> usize {
        depth(&self.root)
    }

    /// The fields that it selects, such as `object.spec.rollout`, in the order of the expression.
    pub(super) fn fields(&self) -> Vec<String> {
        let mut fields = Vec::new();
        add_fields(&self.root, &mut fields);
        fields
    }
}

fn depth(expression: &IdedExpr) -> usize {
    1 + parts(expression).into_iter().map(depth).max().unwrap_or_default()
}

/// The expressions that an expression consists of.
fn parts(expression: &IdedExpr) -> Vec<&IdedExpr> {
    match &expression.expr {
        Expr::Select(select) => vec![&select.operand],
        Expr::Call(call) => call.target.as_deref().into_iter().chain(&call.args).collect(),
        Expr::List(list) => list.elements.iter().collect(),
        Expr::Map(MapExpr { entries }) | Expr::Struct(StructExpr { entries, .. }) => {
            let entries = entries.iter().flat_map(|entry| match &entry.expr {
                EntryExpr::MapEntry(entry) => vec![&entry.key, &entry.value],
                EntryExpr::StructField(field) => vec![&field.value],
            });
            entries.collect()
        }
        Expr::Comprehension(_) | Expr::Ident(_) | Expr::Literal(_) | Expr::Unspecified => Vec::new(),
    }
}

fn add_fields(expression: &IdedExpr, fields: &mut Vec<String>) {
    match path(expression) {
        Some(path) if path.contains('.') => fields.push(path),
        Some(_) => {}
        None => parts(expression).into_iter().for_each(|part| add_fields(part, fields)),
    }
}

/// `a.b.c` for a selection of fields. An optional selection is one, too.
fn path(expression: &IdedExpr) -> Option<String> {
    match &expression.expr {
        Expr::Ident(name) => Some(name.clone()),
        Expr::Select(select) => Some(format!("{}.{}", path(&select.operand)?, select.field)),
        Expr::Call(call) if call.func_name == operators::OPT_SELECT => match &call.args[..] {
            [operand, IdedExpr { expr: Expr::Literal(LiteralValue::String(field)), .. }] => {
                Some(format!("{}.{}", path(operand)?, field.inner()))
            }
            _ => None,
        },
        _ => None,
    }
}
