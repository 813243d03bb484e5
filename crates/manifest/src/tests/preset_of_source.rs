//! Manifests in a source with the setting `preset: safe`.

use crate::LoadedFile;
use crate::load::load_file;
use crate::rules::Rules;
use serin_api::preset::Preset;
use serin_base::ids::TreePath;

fn agent(rollout: &str) -> String {
    format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: {{name: bot}}\nspec:\n  \
         facades: [{{type: websocket}}]\n  promptPackRef: {{name: pack, version: 1.0.0}}\n  \
         runtime: {{replicas: 4}}\n  rollout: {rollout}\n"
    )
}

fn fields(file: &LoadedFile) -> Vec<String> {
    file.diagnostics().map(|found| found.field.clone()).collect()
}

/// The fields with a problem, without and with the preset.
fn problems(rollout: &str) -> [Vec<String>; 2] {
    let (path, text, rules) = (TreePath::new("a.yaml"), agent(rollout), Rules::default());
    let safe = Rules { preset: Preset::Safe, ..Rules::default() };
    [fields(&load_file(&path, text.as_bytes(), &rules)), fields(&load_file(&path, text.as_bytes(), &safe))]
}

#[test]
fn a_manifest_is_validated_with_the_fields_of_the_preset() {
    for rollout in ["{rollback: {mode: manual}}", "{steps: [{setWeight: 50}, {pause: {}}, {setWeight: 100}]}"] {
        let [without, with] = problems(rollout);
        assert!(!without.is_empty() && with.is_empty(), "{rollout}: {without:?}, {with:?}");
    }
}

#[test]
fn the_preset_hides_no_mistake() {
    assert_eq!(problems("{preset: saef}")[1], ["spec.rollout.preset"]);
    assert_eq!(problems("safe")[1], ["spec.rollout"]);
    assert_eq!(problems("{preset: none, rollback: {mode: manual}}")[1], ["spec.rollout.steps"]);
}
