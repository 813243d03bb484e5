//! Finds out which objects a file may contain that cannot be parsed.

use std::collections::BTreeSet;

use serin_base::characters::plain;
use serin_base::encoding::decode_lossy;
use serin_base::object::ObjectKey;

/// The words of a file, valid or not.
pub struct FileWords(BTreeSet<String>);

impl FileWords {
    /// The words in `bytes`.
    pub fn of(bytes: &[u8]) -> Self {
        // In UTF-16 without a byte order mark, a zero byte is beside each ASCII character.
        let text = plain(&decode_lossy(bytes)).replace('\0', "");
        let words = text.split(|c: char| !(c.is_alphanumeric() || matches!(c, '-' | '.')));
        Self(words.map(str::to_owned).collect())
    }

    /// Whether the file looks like a manifest of this object: it has its name, and its kind or the
    /// fields of a Kubernetes object. `package.json` and `values.yaml` have only the name.
    pub fn may_describe(&self, key: &ObjectKey) -> bool {
        let has = |word: &str| self.0.contains(word);
        has(&key.name) && (has(&key.kind.kind) || has("apiVersion") && has("kind"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::object::Kind;

    fn may_describe(text: impl AsRef<[u8]>) -> bool {
        FileWords::of(text.as_ref()).may_describe(&ObjectKey::new(Kind::AGENT_RUNTIME, "prod", "support-agent"))
    }

    #[test]
    fn a_broken_manifest_still_names_its_object() {
        let agent =
            "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata: { name: support-agent }\n";
        for (right, wrong) in [
            ("AgentRuntime", "AgentRuntme"),
            ("kind:", "knid:"),
            ("support-agent", "support\u{2011}agent"),
            ("apiVersion", "apiVerison"),
            ("metadata", "metdata"),
            ("{ name", "{{ name"),
        ] {
            assert!(may_describe(agent.replace(right, wrong)), "{wrong}");
        }
        let utf16: Vec<u8> = agent.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(may_describe([&[0xff, 0xfe], utf16.as_slice()].concat()));
        assert!(may_describe(r#"{"apiVersion": "v1", "kind": "X", "metadata": {"name": "support-agent",}}"#));
        assert!(!may_describe(agent.replace("support-agent", "support-agent-2")));
    }

    #[test]
    fn a_file_that_is_no_manifest_describes_no_object() {
        for text in [
            r#"{"name": "support-agent", "author": {"name": "support-agent"}}"#,
            "agentRuntime: { name: support-agent, namespace: production }\n",
            "apiVersion: v2\nname: support-agent\n",
        ] {
            assert!(!may_describe(text), "{text}");
        }
    }
}
