use serde_json::json;

use super::*;

fn object(kind: &Kind, name: &str, field: &str, value: Value) -> Arc<Object> {
    let mut object = Object::bare(&ObjectKey::new(kind.clone(), "shop", name));
    object.set(&[field], value);
    Arc::new(object)
}

fn pack(version: &str, files: Value) -> [Arc<Object>; 2] {
    let source = json!({"type": "configmap", "configMapRef": {"name": version}});
    let spec = json!({"packName": "support", "version": version, "source": source});
    [object(&Kind::PROMPT_PACK, version, "spec", spec), object(&Kind::CONFIG_MAP, version, "data", files)]
}

fn version(pack: &str, provider: &str, registry: &str) -> Value {
    json!({
        "promptPackRef": {"name": "support", "version": pack},
        "providers": [{"name": "default", "providerRef": {"name": provider}}],
        "toolRegistryRef": {"name": registry},
    })
}

/// The diff as `git diff --word-diff` prints it.
fn marked(diff: &[WordRun]) -> String {
    let mark = |run: &WordRun| match run {
        WordRun::Same(text) => text.clone(),
        WordRun::Removed(text) => format!("[-{text}-]"),
        WordRun::Added(text) => format!("{{+{text}+}}"),
    };
    diff.iter().map(mark).collect()
}

fn compare(stable: Value, candidate: Value, objects: &[Arc<Object>]) -> Vec<String> {
    let change =
        VersionChange::new(&RolloutStart { stable, candidate, steps: Vec::new(), is_edit: false }, "shop", objects);
    let texts = change.texts.iter().map(|text| format!("{:?} {}: {}", text.part, text.name, marked(&text.diff)));
    texts.chain(change.missing.iter().map(|name| format!("missing {name}"))).collect()
}

#[test]
fn changed_words_beside_each_other_are_one_change() {
    for (old, new, expected) in [
        ("Refunds take 5 days.", "Refunds arrive right away.", "Refunds [-take 5 days.-]{+arrive right away.+}"),
        ("a b c", "x b y", "[-a-]{+x+} b [-c-]{+y+}"),
        ("返金は三十日です。", "返金は十四日です。", "返金は[-三-]十{+四+}日です。"),
        ("", "new", "{+new+}"),
        ("a b", "a\nb", "a[- -]{+\n+}b"),
    ] {
        assert_eq!(marked(&words::diff(old, new)), expected);
    }
}

#[test]
fn a_pack_is_compared_by_fields_without_versions_and_without_the_values_of_variables() {
    let files = |version: &str, prompt: &str, temperature: f64, variables: Value| {
        let parameters = json!({"temperature": temperature});
        let prompt =
            json!({"version": version, "system_template": prompt, "parameters": parameters, "variables": variables});
        let pack = json!({"version": version, "prompts": {"default": prompt}});
        pack_and_notes(&pack, version)
    };
    let old = pack("1.0.0", files("1.0.0", "Be brief.", 0.2, json!([{"name": "key", "default": "hush"}])));
    let new = pack("1.1.0", files("1.1.0", "Be kind.", 0.7, json!([{"name": "token", "default": "hush-2"}])));
    assert_eq!(
        compare(version("1.0.0", "small", "tools"), version("1.1.0", "small", "tools"), &[old, new].concat()),
        [
            "Prompt default: Be [-brief.-]{+kind.+}",
            "Pack notes.md: notes of [-1.0.0-]{+1.1.0+}",
            "Pack prompts.default.parameters.temperature: [-0.2-]{+0.7+}",
            "Pack prompts.default.variables: [-key-]{+token+}",
        ]
    );
}

fn pack_and_notes(pack: &Value, version: &str) -> Value {
    json!({"pack.json": pack.to_string(), "notes.md": format!("notes of {version}")})
}

#[test]
fn models_tools_and_images_are_compared_without_headers() {
    let provider = |name: &str, model: &str| {
        object(&Kind::PROVIDER, name, "spec", json!({"type": "openai", "model": model, "headers": {"key": name}}))
    };
    let refund = json!({"name": "a", "tool": {"name": "refund", "description": "Pays."}, "headers": {"key": "hush"}});
    let objects = [
        provider("small", "mini"),
        provider("large", "max"),
        object(&Kind::TOOL_REGISTRY, "few", "spec", json!({"handlers": []})),
        object(&Kind::TOOL_REGISTRY, "many", "spec", json!({"handlers": [refund]})),
    ];
    let (mut old, mut new) = (version("1.0.0", "small", "few"), version("1.0.0", "large", "many"));
    (old["images"], new["images"]) = (json!(["bot:1"]), json!(["bot:2"]));
    assert_eq!(
        compare(old, new, &objects),
        [
            "Model default: openai [-mini-]{+max+} from Provider [-small-]{+large+}",
            "Tool : ToolRegistry [-few-]{+many+}",
            "Tool refund: {+Pays.+}",
            "Image : [-bot:1-]{+bot:2+}",
        ]
    );
}

#[test]
fn a_missing_pack_is_named_and_not_shown_as_empty() {
    let new = pack("1.1.0", json!({"prompt.md": "Be kind."}));
    let found = compare(version("1.0.0", "small", "tools"), version("1.1.0", "small", "tools"), &new);
    assert_eq!(found, ["missing PromptPack support 1.0.0"]);
}
