//! Finds images, names and variables of an agent that no node can resolve.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use serin_api::references::{images, references};
use serin_base::object::Object;

/// The grammar of a reference to an image: a registry, a path, a tag and a digest.
static IMAGE: LazyLock<Regex> = LazyLock::new(|| {
    let (registry, part) = (r"([a-zA-Z0-9.-]+|\[[0-9a-fA-F:]+\])(:[0-9]+)?", "[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*");
    let (tag, digest) = (":[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,127}", "@[a-zA-Z0-9_+.-]+:[0-9a-fA-F]{32,}");
    Regex::new(&format!("^({registry}/)?{part}(/{part})*({tag})?({digest})?$")).expect("a valid pattern")
});

const NO_SUBSTITUTION: &str = "Serin replaces no variables; write the value, or set it in an overlay";

/// The lists of variables of the containers.
const VARIABLES: [&str; 2] = ["runtime", "podOverrides"];

/// The field, the message and the hint of each warning.
pub(super) fn check(agent: &Object) -> Vec<(String, String, &'static str)> {
    let invalid = images(agent).filter(|image| !IMAGE.is_match(image.text)).map(|image| {
        let hint =
            if image.text.contains('$') { NO_SUBSTITUTION } else { "write it as in `registry.example.com/bot:1.0`" };
        (image.place, format!("invalid image {:?}, which no node can pull", image.text), hint)
    });
    let names = references(agent, "").into_iter().filter(|reference| reference.key.name.contains("${"));
    let names = names
        .map(|it| (it.place, format!("no {} can have the name {:?}", it.key.kind.kind, it.key.name), NO_SUBSTITUTION));
    invalid.chain(names).chain(self_references(agent)).collect()
}

/// Variables such as `PATH: $(PATH):/more`.
fn self_references(agent: &Object) -> impl Iterator<Item = (String, String, &'static str)> {
    VARIABLES.into_iter().flat_map(move |parent| {
        let variables = agent.spec()[parent]["extraEnv"].as_array().into_iter().flatten().enumerate();
        variables.filter_map(move |(i, variable): (usize, &Value)| {
            let (name, value) = (variable["name"].as_str()?, variable["value"].as_str()?);
            // A variable from a ConfigMap or a Secret is expanded.
            let is_literal = agent.at("/spec/podOverrides/extraEnvFrom").is_none();
            (is_literal && value.replace("$$", "").contains(&format!("$({name})"))).then(|| {
                let message = format!("`$({name})` stays as it is, because this entry replaces the earlier {name}");
                (format!("spec.{parent}.extraEnv[{i}].value"), message, "write the whole value")
            })
        })
    })
}
