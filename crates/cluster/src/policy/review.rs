//! Evaluates policies for a request.

use std::cell::LazyCell;
use std::ops::Deref;

use serin_base::object::{Kind, Object};
use serin_base::text::{one_line, shorten};

use super::expression::{Budget, Evaluator, Expression, Failure, Value};
use super::globals::{Globals, globals};
use super::matching::{Doubt, all_of};
use super::spec::{Action, Binding, NotFoundAction, ParamKind, ParamRef, Parameters, Policy, PolicyValidation};
use super::{Policies, PolicyFinding, Request, Verdict};

/// The longest result of a `messageExpression`, as in the API server.
const MAX_MESSAGE_BYTES: usize = 5 * 1024;

/// How much of an expression a message shows.
const MAX_SHOWN_CHARS: usize = 200;

/// Why a request does not pass a validation.
enum Objection {
    Denied(String),
    NotEvaluated(String),
}

impl Policies {
    /// What the API server would say about a request, if it had these policies. Nothing: it would
    /// accept the request.
    pub fn evaluate(&self, request: &Request<'_>) -> Vec<PolicyFinding> {
        let mut findings: Vec<PolicyFinding> = Vec::new();
        let mut budget = Budget::of_object();
        let globals = LazyCell::new(|| globals(request));
        for policy in &self.policies {
            for binding in self.bindings.iter().filter(|binding| binding.policy_name == policy.name) {
                for new in self.review_binding(policy, binding, request, &globals, &mut budget) {
                    if !findings.contains(&new) {
                        findings.push(new);
                    }
                }
            }
        }
        findings.sort_by_key(|finding| finding.verdict);
        findings
    }

    fn review_binding(
        &self,
        policy: &Policy,
        binding: &Binding,
        request: &Request<'_>,
        globals: &impl Deref<Target = Globals>,
        budget: &mut Budget,
    ) -> Vec<PolicyFinding> {
        let finding = |objection: Objection, field: String| {
            let has = |action| binding.validation_actions.contains(&action);
            let (verdict, message) = match objection {
                Objection::Denied(message) if has(Action::Deny) => (Verdict::Denied, message),
                Objection::Denied(message) if has(Action::Warn) => (Verdict::Warned, message),
                Objection::NotEvaluated(why) if has(Action::Deny) && policy.fails_closed => {
                    (Verdict::FailedClosed, why)
                }
                Objection::NotEvaluated(why) if has(Action::Deny) || has(Action::Warn) => (Verdict::NotEvaluated, why),
                // The API server only writes it to its audit log.
                Objection::Denied(_) | Objection::NotEvaluated(_) => return None,
            };
            Some(PolicyFinding { verdict, policy: policy.name.clone(), message, field })
        };
        let mut objections = || self.objections(policy, binding, request, globals, budget);
        let objections = match all_of([policy.constraints.matches(request), binding.match_resources.matches(request)]) {
            Ok(true) => objections(),
            Ok(false) => Vec::new(),
            // The object passes, whether or not the policy is for its kind.
            Err(Doubt::Resource) if objections().is_empty() => Vec::new(),
            Err(doubt) => vec![(Objection::NotEvaluated(doubt.explain(request.object)), String::new())],
        };
        objections.into_iter().filter_map(|(objection, field)| finding(objection, field)).collect()
    }

    /// The objections of a policy that is for the object, each with the field that it is about.
    fn objections(
        &self,
        policy: &Policy,
        binding: &Binding,
        request: &Request<'_>,
        globals: &impl Deref<Target = Globals>,
        budget: &mut Budget,
    ) -> Vec<(Objection, String)> {
        let of_policy = |objection| vec![(objection, String::new())];
        if request.object.kind().is_secret() {
            // Its message could have a value that is not in git.
            return of_policy(Objection::NotEvaluated("Serin evaluates no policies for Secrets".to_owned()));
        }
        let parameters = match self.parameters(policy, binding, request) {
            Ok(parameters) => parameters,
            Err(_) if !policy.fails_closed => return Vec::new(),
            Err(why) => return of_policy(Objection::Denied(format!("failed to configure binding: {why}"))),
        };
        let mut found = Vec::new();
        for parameters in parameters {
            let mut globals = Globals::clone(globals);
            globals.insert("params", parameters.map_or(Value::Null, |parameters| parameters.value.clone()));
            let is_spent = budget.is_spent();
            found.extend(policy.review(request.object, globals, budget));
            if is_spent {
                // The budget is spent, so all other parameters would have the same result.
                break;
            }
        }
        found
    }

    /// The parameters of a binding. The policy is evaluated once for each, and once with `None` if
    /// it has none.
    fn parameters(
        &self,
        policy: &Policy,
        binding: &Binding,
        request: &Request<'_>,
    ) -> Result<Vec<Option<&Parameters>>, String> {
        let (Some(ParamKind { api_version, kind }), Some(reference)) = (&policy.param_kind, &binding.param_ref) else {
            return Ok(vec![None]);
        };
        let ParamRef { name, namespace, selector, parameter_not_found_action } = reference;
        let namespace = if namespace.is_empty() { request.object.namespace() } else { namespace };
        let is_meant = |Parameters { object, .. }: &&Parameters| {
            let is_selected = || {
                selector
                    .as_ref()
                    .is_some_and(|it| it.matches(|key| Some(object.label(key).map(str::to_owned))) == Some(true))
            };
            object.text("/apiVersion") == Some(api_version)
                && object.text("/kind") == Some(kind)
                // Cluster-scoped parameters have no namespace. A ConfigMap without one gets
                // `default`, as with kubectl.
                && match object.namespace() {
                    "" if object.is_of(&Kind::CONFIG_MAP) => namespace == "default",
                    own => ["", namespace].contains(&own),
                }
                && if name.is_empty() { is_selected() } else { object.name() == name }
        };
        let found: Vec<Option<&Parameters>> = self.parameters.iter().filter(is_meant).map(Some).collect();
        if found.is_empty() && *parameter_not_found_action == NotFoundAction::Deny {
            let wanted = if name.is_empty() { "that the selector matches" } else { name };
            return Err(format!(
                "no params found for policy binding with `Deny` parameterNotFoundAction: {kind} {wanted} not found in the files \
                 with policies"
            ));
        }
        Ok(found)
    }
}

impl Policy {
    /// The validations that a request does not pass, each with the field that it is about.
    fn review(&self, object: &Object, globals: Globals, budget: &mut Budget) -> Vec<(Objection, String)> {
        // The API server reads the Namespace only for the validations.
        let mut of_conditions = globals.clone();
        of_conditions.insert("namespaceObject", Value::Null);
        match self.applies(&mut Evaluator::new(of_conditions, &self.variables, budget)) {
            Ok(true) => {}
            Ok(false) => return Vec::new(),
            Err(objection) => return vec![(objection, String::new())],
        }
        let mut evaluator = Evaluator::new(globals, &self.variables, budget);
        let mut found = Vec::new();
        for validation in &self.validations {
            let objection = match evaluator.evaluate(&validation.expression) {
                Ok(Value::Bool(true)) => None,
                Ok(Value::Bool(false)) => Some(Objection::Denied(message(&mut evaluator, validation))),
                Ok(_) => {
                    let shown = shorten(&one_line(&validation.expression.source), MAX_SHOWN_CHARS);
                    Some(Objection::Denied(format!("the result of '{shown}' must be true or false")))
                }
                Err(failure) => self.failed(&validation.expression, failure),
            };
            found.extend(objection.map(|objection| (objection, self.field(&validation.expression, object))));
        }
        found
    }

    /// Whether all `matchConditions` hold.
    fn applies<'a>(&'a self, evaluator: &mut Evaluator<'a, '_>) -> Result<bool, Objection> {
        let mut failed = None;
        for condition in &self.conditions {
            match evaluator.evaluate(condition) {
                Ok(Value::Bool(false)) => return Ok(false),
                Ok(_) => {}
                Err(failure) => match self.failed(condition, failure) {
                    // An error that is ignored skips the policy.
                    None => return Ok(false),
                    // It may be false, which outweighs the errors of the others.
                    Some(unknown @ Objection::NotEvaluated(_)) => failed = Some(unknown),
                    Some(denial) => failed = failed.or(Some(denial)),
                },
            }
        }
        failed.map_or(Ok(true), Err)
    }

    /// What follows from an expression without a value. `None`: nothing.
    fn failed(&self, expression: &Expression, failure: Failure) -> Option<Objection> {
        let shown = shorten(&one_line(&expression.source), MAX_SHOWN_CHARS);
        match failure {
            Failure::Unknown(why) => Some(Objection::NotEvaluated(format!("{why}, in '{shown}'"))),
            Failure::TooExpensive => {
                Some(Objection::NotEvaluated(format!("'{shown}' exceeds the cost limit of Serin for this object")))
            }
            Failure::Error(why) => {
                self.fails_closed.then(|| Objection::Denied(format!("expression '{shown}' resulted in error: {why}")))
            }
        }
    }

    /// The field of `object` that an expression is most likely about: the longest that it selects,
    /// directly or with a variable.
    fn field(&self, expression: &Expression, object: &Object) -> String {
        let mut pending = expression.fields();
        let (mut found, mut seen) = (String::new(), 0);
        while let Some(field) = pending.pop() {
            if let Some(field) = field.strip_prefix("object.") {
                let exists = object.at(&format!("/{}", field.replace('.', "/"))).is_some();
                if field.len() > found.len() && (exists || found.is_empty()) {
                    field.clone_into(&mut found);
                }
            }
            let variable = field.strip_prefix("variables.").and_then(|name| name.split('.').next());
            let variable = self.variables.iter().find(|known| Some(known.name.as_str()) == variable);
            // Variables refer to earlier ones, so this ends. The limit is for long chains.
            if let Some(variable) = variable.filter(|_| seen < self.variables.len()) {
                seen += 1;
                pending.extend(variable.expression.fields());
            }
        }
        found
    }
}

/// The message of a validation that a request does not pass.
fn message<'a>(evaluator: &mut Evaluator<'a, '_>, validation: &'a PolicyValidation) -> String {
    let evaluated = validation.message_expression.as_ref().map(|expression| evaluator.evaluate(expression));
    let is_usable = |text: &str| !text.is_empty() && text.len() <= MAX_MESSAGE_BYTES && !text.contains('\n');
    match evaluated {
        Some(Ok(Value::String(text))) if is_usable(text.trim()) => text.trim().to_owned(),
        _ if !validation.message.trim().is_empty() => validation.message.trim().to_owned(),
        _ => format!("failed expression: {}", validation.expression.source.trim()),
    }
}
