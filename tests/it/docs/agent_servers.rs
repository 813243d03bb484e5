//! `docs/reference/agent-servers.md` has the recipes that `serin init` uses.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;

use super::{check_or_update, files};

const INTRODUCTION: &str = "# Agent servers

<!-- Generated from crates/measure/src/detection/recipes. -->

`serin init` [detects](protocol-detection.md) these servers, and those with [A2A](agent-protocols.md#a2a). To configure a test yourself, copy
the settings into its metric. [Agent protocols](agent-protocols.md) explains the fields.
";

#[test]
fn the_page_of_servers_is_generated_from_the_recipes() {
    let section = |file| {
        let text = fs::read_to_string(file).unwrap();
        let recipe: Value = serde_saphyr::from_str(&text).unwrap();
        let conversation = &text[text.find("\nconversation:").unwrap()..];
        format!(
            "\n## {}\n\n{}\n```yaml{conversation}```\n",
            recipe["title"].as_str().unwrap(),
            recipe["about"].as_str().unwrap()
        )
    };
    let sections = BTreeSet::from_iter(files("crates/measure/src/detection/recipes", "yaml").into_iter().map(section));
    check_or_update("reference/agent-servers.md", &(INTRODUCTION.to_owned() + &String::from_iter(sections)));
}
