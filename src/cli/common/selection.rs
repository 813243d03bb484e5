//! Which agents a command is about.

use crate::cli::exit::{ExitStatus, Failure, not_found};
use serin_base::ids::AgentKey;
use serin_base::object::{LabelOperator, LabelSelector, SelectorRequirement};
use serin_base::spelling::nearest;
use serin_manifest::{check_label_value, check_qualified_name};
use serin_report::status::AgentStatus;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Selection {
    /// `None`: all namespaces.
    pub(crate) namespace: Option<String>,
    /// `None`: all agents.
    pub(crate) name: Option<String>,
    /// The labels of the agents.
    labels: LabelSelector,
}

/// Parses one part of `--selector`.
fn parse_requirement(text: &str) -> Option<SelectorRequirement> {
    let comparisons = [("!=", LabelOperator::NotIn), ("==", LabelOperator::In), ("=", LabelOperator::In)];
    let comparison = comparisons.into_iter().find_map(|(sign, operator)| Some((text.split_once(sign)?, operator)));
    let (key, operator, values) = match (comparison, text.trim().strip_prefix('!')) {
        (Some(((key, value), operator)), _) => (key, operator, vec![value.trim().to_owned()]),
        (None, Some(key)) => (key, LabelOperator::DoesNotExist, Vec::new()),
        (None, None) => (text, LabelOperator::Exists, Vec::new()),
    };
    let is_valid = check_qualified_name(key.trim()).is_ok() && values.iter().all(|it| check_label_value(it).is_ok());
    is_valid.then(|| SelectorRequirement { key: key.trim().to_owned(), operator, values })
}

impl Selection {
    /// Reads `--selector`, such as `team=shop,tier!=test`.
    pub(crate) fn with_labels(self, selector: &str) -> Result<Self, Failure> {
        let labels = selector.split(',').map(|part| {
            parse_requirement(part).ok_or_else(|| {
                let message = format!(
                    "invalid label selector {part:?}: must be KEY=VALUE, KEY!=VALUE, KEY or !KEY, separated by commas"
                );
                Failure::message(ExitStatus::Usage, message)
            })
        });
        let match_expressions = labels.collect::<Result<_, _>>()?;
        Ok(Self { labels: LabelSelector { match_expressions, ..LabelSelector::default() }, ..self })
    }

    /// Reads `NAME` or `NAMESPACE/NAME`, and `--namespace`.
    pub(crate) fn parse(agent: Option<&str>, namespace: Option<&str>) -> Result<Self, Failure> {
        let usage = |message: String| Err(Failure::message(ExitStatus::Usage, message));
        let namespace = namespace.map(str::to_owned);
        let Some(agent) = agent else { return Ok(Self { namespace, name: None, labels: LabelSelector::default() }) };
        let (inner, name) = match agent.split_once('/') {
            Some((inner, name)) => (Some(inner), name),
            None => (None, agent),
        };
        if name.is_empty() || name.contains('/') || inner == Some("") {
            return usage(format!("invalid agent {agent:?}: must be NAME or NAMESPACE/NAME"));
        }
        match (inner, namespace) {
            (Some(inner), Some(outer)) if inner != outer => {
                usage(format!("agent {agent:?} does not match --namespace {outer}"))
            }
            (inner, outer) => {
                let namespace = inner.map(str::to_owned).or(outer);
                Ok(Self { namespace, name: Some(name.to_owned()), labels: LabelSelector::default() })
            }
        }
    }

    pub(crate) fn has_labels_of(&self, agent: &AgentStatus) -> bool {
        self.labels.matches(|key| Some(agent.labels.get(key).cloned())) == Some(true)
    }

    pub(crate) fn has_namespace_of(&self, agent: &AgentKey) -> bool {
        self.namespace.as_ref().is_none_or(|namespace| *namespace == agent.namespace)
    }

    /// Finds the selected agent in `all`. `None`: the selection names no agent.
    ///
    /// # Errors
    /// If no agent or several agents have the name.
    pub(crate) fn find<'a>(&self, all: &[&'a AgentKey]) -> Result<Option<&'a AgentKey>, Failure> {
        let Some(name) = &self.name else { return Ok(None) };
        let in_namespace: Vec<&'a AgentKey> =
            all.iter().copied().filter(|agent| self.has_namespace_of(agent)).collect();
        let found: Vec<&'a AgentKey> = in_namespace.iter().copied().filter(|agent| agent.name == *name).collect();
        match &found[..] {
            [agent] => Ok(Some(agent)),
            [] => {
                let elsewhere = all.iter().find(|agent| agent.name == *name).map(ToString::to_string);
                let near = || nearest(name, in_namespace.iter().map(|agent| agent.name.as_str())).map(str::to_owned);
                let hint = elsewhere.or_else(near).map(|near| format!("\n  hint: did you mean {near}?"));
                let namespace = self.namespace.as_ref().map(|namespace| format!("{namespace}/")).unwrap_or_default();
                let message = format!("agent \"{namespace}{name}\" not found{}", hint.unwrap_or_default());
                Err(not_found(message))
            }
            several => {
                let names: Vec<String> = several.iter().map(ToString::to_string).collect();
                let message = format!("several agents are named {name:?}\n  hint: use one of {}", names.join(", "));
                Err(Failure::message(ExitStatus::Usage, message))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_label_selector_has_the_syntax_of_kubectl() {
        let labels =
            BTreeMap::from([("team", "shop"), ("tier", "")].map(|(name, value)| (name.to_owned(), value.to_owned())));
        let selects = |text: &str| {
            let selection = Selection::parse(None, None).unwrap().with_labels(text);
            let matches =
                |selection: Selection| selection.labels.matches(|key| Some(labels.get(key).cloned())).unwrap();
            selection.map(matches).map_err(|failure| failure.text().to_owned())
        };
        for text in ["team=shop", "team==shop,tier", "tier=", "team != bank", "!owner"] {
            assert_eq!(selects(text), Ok(true), "{text}");
        }
        for text in ["team=bank", "team=shop,owner", "!team", "team!=shop"] {
            assert_eq!(selects(text), Ok(false), "{text}");
        }
        for text in ["", "=shop", "team in (shop)", "a=b=c", "@@=", "team=@", "!@"] {
            assert!(selects(text).unwrap_err().starts_with("invalid label selector"), "{text}");
        }
    }

    #[test]
    fn an_agent_is_named_with_or_without_its_namespace() {
        let keys = [AgentKey::new("shop", "support"), AgentKey::new("shop", "both"), AgentKey::new("bank", "both")];
        let all: Vec<&AgentKey> = keys.iter().collect();
        let find = |agent: &str, namespace: Option<&str>| {
            let found = Selection::parse(Some(agent), namespace).and_then(|selection| selection.find(&all));
            found.map(|found| found.map(ToString::to_string)).map_err(|failure| failure.text().to_owned())
        };
        let found = |agent: &str| Ok(Some(agent.to_owned()));
        assert_eq!(find("support", None), found("shop/support"));
        assert_eq!(find("bank/both", None), found("bank/both"));
        assert_eq!(find("both", Some("shop")), found("shop/both"));
        for (agent, namespace, message) in [
            ("both", None, "several agents are named \"both\"\n  hint: use one of shop/both, bank/both"),
            ("suport", None, "agent \"suport\" not found\n  hint: did you mean support?"),
            ("bank/support", None, "agent \"bank/support\" not found\n  hint: did you mean shop/support?"),
            ("unlike", None, "agent \"unlike\" not found"),
            ("bank/both", Some("shop"), "agent \"bank/both\" does not match --namespace shop"),
            ("a/b/c", None, "invalid agent \"a/b/c\": must be NAME or NAMESPACE/NAME"),
            ("/a", None, "invalid agent \"/a\": must be NAME or NAMESPACE/NAME"),
            ("a/", None, "invalid agent \"a/\": must be NAME or NAMESPACE/NAME"),
        ] {
            assert_eq!(find(agent, namespace), Err(message.to_owned()));
        }
        assert_eq!(Selection::parse(None, None).unwrap().find(&all).unwrap(), None);
    }
}
