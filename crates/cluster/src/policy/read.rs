//! Reads policies, bindings and parameters from files.

use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use serin_base::ids::TreePath;
use serin_base::object::Object;
use serin_manifest::{
    CheckRule, Diagnostic, DiagnosticSeverity, Node, ParseBudget, Position, check_keys, documents, objects_in,
    parse_document,
};

use super::expression::{Expression, LikelyMistake, Value, Variable};
use super::globals::NAMES;
use super::spec::{
    Binding, FailurePolicy, MatchResources, NamedExpression, Parameters, Policy, PolicyValidation, WrittenPolicy,
};
use super::{Policies, PolicyFile};

const GROUP: &str = "admissionregistration.k8s.io/";

/// The size limit of all files. The policies of a company have a few hundred kilobytes.
pub const MAX_POLICY_BYTES: u64 = 1 << 20;

/// How deeply the values of all variables of a policy may be nested. They are dropped recursively.
/// The variables beyond this limit are not evaluated.
const MAX_VARIABLE_DEPTH: usize = 1_000;

impl Policies {
    /// Reads files. A policy with a problem is not evaluated.
    pub fn read(files: Vec<PolicyFile>) -> Self {
        let mut policies = Self::default();
        if files.iter().map(|file| file.text.len() as u64).sum::<u64>() > MAX_POLICY_BYTES {
            let largest = files.iter().max_by_key(|file| file.text.len()).expect("there are files");
            let message = format!("all policies must have at most {MAX_POLICY_BYTES} bytes");
            policies.problems.push(problem(largest, Position::START, "", message));
        } else {
            files.iter().for_each(|file| policies.add(file));
            policies.check_bindings();
        }
        policies.problems.sort();
        Self { files, ..policies }
    }

    fn add(&mut self, file: &PolicyFile) {
        let mut budget = ParseBudget::of_file(&file.text);
        let documents = documents(&file.path, &file.text).unwrap_or_else(|error| {
            self.problems.push(in_file(file, error));
            Vec::new()
        });
        for document in documents {
            match parse_document(document, &mut budget) {
                Ok(root) => objects_in(&root).iter().for_each(|object| self.add_object(file, object)),
                Err(error) => self.problems.push(in_file(file, error)),
            }
        }
    }

    fn add_object(&mut self, file: &PolicyFile, node: &Node) {
        let errors = check_keys(node);
        if !errors.is_empty() {
            return self.problems.extend(errors.into_iter().map(|error| in_file(file, error)));
        }
        let mut value = node.clone().into_value();
        if value.is_null() {
            return;
        }
        let text = |field: &str| value.pointer(field).and_then(Json::as_str).unwrap_or_default().to_owned();
        let (version, kind, name) = (text("/apiVersion"), text("/kind"), text("/metadata/name"));
        let spec = value.get_mut("spec").map(Json::take);
        let outcome = match (version.starts_with(GROUP), kind.as_str()) {
            (true, "ValidatingAdmissionPolicy") => {
                let place = (file.path.clone(), node.locate("metadata.name"));
                parse(spec).and_then(|written| policy(name, place, written)).map(|(policy, mistakes)| {
                    for (field, LikelyMistake { message, hint }) in mistakes {
                        self.warn(problem(file, node.locate(&field), &field, message), hint);
                    }
                    self.check_resources(file, node, "spec.matchConstraints", &policy.constraints);
                    self.policies.push(policy);
                })
            }
            (true, "ValidatingAdmissionPolicyBinding") => parse(spec).map(|binding: Binding| {
                self.check_resources(file, node, "spec.matchResources", &binding.match_resources);
                self.bindings.push(binding);
            }),
            _ if version.starts_with(GROUP.trim_end_matches('/')) => {
                Err(("kind".to_owned(), format!("Serin does not read {kind:?} of {version:?} in a file with policies")))
            }
            _ => {
                if let (Some(spec), Json::Object(fields)) = (spec, &mut value) {
                    fields.insert("spec".to_owned(), spec);
                }
                let object = Object::from_value(value).map_err(|why| (String::new(), why.to_owned()));
                object.map(|object| self.parameters.push(Parameters { value: Value::from(object.fields()), object }))
            }
        };
        if let Err((field, why)) = outcome {
            self.problems.push(problem(file, node.locate(&field), &field, why));
        }
    }

    /// Warns of a resource that does not exist. The API server accepts it.
    fn check_resources(&mut self, file: &PolicyFile, node: &Node, field: &str, resources: &MatchResources) {
        if let Some((name, meant)) = resources.misspelt_resource() {
            let message = format!("unknown resource {name:?}, which matches no object");
            self.warn(problem(file, node.locate(field), field, message), Some(format!("did you mean `{meant}`?")));
        }
    }

    fn warn(&mut self, problem: Diagnostic, hint: Option<String>) {
        self.problems.push(Diagnostic { severity: DiagnosticSeverity::Warning, hint, ..problem });
    }

    /// Warns of policies that have no effect.
    fn check_bindings(&mut self) {
        for policy in &self.policies {
            if self.bindings.iter().all(|binding| binding.policy_name != policy.name) {
                let (path, at) = &policy.place;
                let message = "no ValidatingAdmissionPolicyBinding names this policy, so it has no effect";
                self.problems.push(Diagnostic {
                    rule: CheckRule::Policy,
                    severity: DiagnosticSeverity::Warning,
                    ..Diagnostic::of_file(path, *at, message)
                });
            }
        }
    }
}

/// A field, and what is wrong with it.
type Problem = (String, String);

fn parse<T: DeserializeOwned>(spec: Option<Json>) -> Result<T, Problem> {
    serde_json::from_value(spec.unwrap_or_default()).map_err(|error| ("spec".to_owned(), error.to_string()))
}

/// A policy, and the likely mistakes in it, each with its field.
fn policy(
    name: String,
    place: (TreePath, Position),
    written: WrittenPolicy,
) -> Result<(Policy, Vec<(String, LikelyMistake)>), Problem> {
    let WrittenPolicy {
        param_kind, match_constraints, failure_policy, match_conditions, variables, validations, ..
    } = written;
    let named = |list: &str, entries: &[NamedExpression]| -> Vec<(String, String)> {
        let entries = entries.iter().enumerate();
        entries.map(|(i, entry)| (format!("spec.{list}[{i}].expression"), entry.expression.clone())).collect()
    };
    // All of them are parsed at once, in this order.
    let mut sources = named("matchConditions", &match_conditions);
    sources.extend(named("variables", &variables));
    for (i, validation) in validations.iter().enumerate() {
        sources.push((format!("spec.validations[{i}].expression"), validation.expression.clone()));
        let message = validation.message_expression.iter().filter(|source| !source.is_empty());
        sources.extend(message.map(|source| (format!("spec.validations[{i}].messageExpression"), source.clone())));
    }
    let texts: Vec<&str> = sources.iter().map(|(_, source)| source.as_str()).collect();
    let parsed = Expression::parse_all(&texts).into_iter().zip(&sources);
    let declared = |expression: Expression| match expression.undeclared(&NAMES) {
        Some(name) => Err(format!("undeclared reference to '{name}'")),
        None => Ok(expression),
    };
    let parsed: Result<Vec<Expression>, Problem> =
        parsed.map(|(parsed, (field, _))| parsed.and_then(declared).map_err(|why| (field.clone(), why))).collect();
    let parsed = parsed?;
    let mistakes = sources.into_iter().zip(&parsed).filter_map(|((field, _), it)| Some((field, it.likely_mistake()?)));
    let mistakes = mistakes.collect();
    let mut parsed = parsed.into_iter();
    let conditions = parsed.by_ref().take(match_conditions.len()).collect();
    let names = variables.into_iter().map(|variable| variable.name);
    let mut depth = 0;
    let variables = names.zip(parsed.by_ref()).map(|(name, expression)| {
        depth += expression.depth();
        let is_too_deep = depth > MAX_VARIABLE_DEPTH;
        Variable { name, expression: if is_too_deep { Expression::too_large(&expression.source) } else { expression } }
    });
    let variables = variables.collect();
    let validations = validations.into_iter().filter_map(|written| {
        let expression = parsed.next()?;
        let has_message = written.message_expression.is_some_and(|source| !source.is_empty());
        let message_expression = if has_message { parsed.next() } else { None };
        Some(PolicyValidation { expression, message: written.message, message_expression })
    });
    let policy = Policy {
        name,
        place,
        param_kind,
        constraints: match_constraints,
        fails_closed: failure_policy != Some(FailurePolicy::Ignore),
        conditions,
        variables,
        validations: validations.collect(),
    };
    Ok((policy, mistakes))
}

fn problem(file: &PolicyFile, at: Position, field: &str, message: String) -> Diagnostic {
    let diagnostic = Diagnostic::of_file(&file.path, at, message);
    Diagnostic { rule: CheckRule::Policy, field: field.to_owned(), ..diagnostic }
}

fn in_file(file: &PolicyFile, error: Diagnostic) -> Diagnostic {
    Diagnostic { file: file.path.clone(), ..error }
}
