//! Any file of test conversations is read or refused, and a problem has a line of its manifest.

use serde_json::json;
use serin_base::ids::TreePath;
use serin_manifest::{Rules, assemble, check_references, load_file};

/// Panics if that is not so. The file can name itself under each of its endings.
pub fn holds(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let http = json!({"body": ["{{message}}"], "toolCallsPath": "{.calls}"});
    let metric = |key: &str| {
        let conversation = json!({"protocol": "http", "http": http, "testsFrom": {"configMap": "t", "key": key}});
        json!({"name": key, "interval": "1m", "count": 1, "successCondition": "result[0] > 0", "provider": {"conversation": conversation}})
    };
    let metadata = json!({"name": "t", "namespace": "default"});
    let template = json!({
        "apiVersion": "omnia.altairalabs.ai/v1alpha1", "kind": "RolloutAnalysis", "metadata": metadata,
        "spec": {"metrics": [metric("t.csv"), metric("t.yaml"), metric("t.jsonl"), metric("t.txt")]},
    });
    let files = json!({"t.csv": text, "t.yaml": text, "t.jsonl": text, "t.txt": text});
    let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": files});
    let manifest = format!("{template}\n---\n{config_map}\n");
    let desired = assemble([load_file(&TreePath::new("a.yaml"), manifest.as_bytes(), &Rules::default())]);
    for found in check_references(&desired, |_| true, |_| Some(manifest.clone().into_bytes())) {
        assert!((1..=3).contains(&found.position.line) && found.message.len() < 1000 + data.len(), "{found}");
    }
}
