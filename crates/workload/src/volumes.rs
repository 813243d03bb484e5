//! The volumes of a pod and their mounts.

use std::path::Path;

use serde_json::{Value, json};

use super::json::{list, object, text};
use super::tools::{self, ToolCredentials};
use super::{AgentSide, Inputs, SessionApiToken};
use serin_api::names;
use serin_api::prompt_pack::PromptPack;

/// Directory of the prompt pack.
pub(super) const PACK_MOUNT: &str = "/etc/omnia/pack";
/// Directory of the tools configuration.
pub(super) const TOOLS_MOUNT: &str = "/etc/omnia/tools";
/// The tools configuration in it.
pub(super) const TOOLS_FILE: &str = "tools.yaml";
/// Writable directory in which the runtime combines the pack with its tools.
pub(super) const PACK_CACHE_MOUNT: &str = "/var/run/omnia/pack-cache";
/// Directory with a credential file for each tool handler.
pub(super) const TOOL_SECRETS_MOUNT: &str = "/etc/omnia/tool-secrets";
/// Directory with a directory for each tool handler, which has its ServiceAccount token.
pub(super) const TOOL_TOKENS_MOUNT: &str = "/var/run/secrets/omnia/tool-sa";
/// Directory of the token for session-api.
pub(super) const SESSION_TOKEN_MOUNT: &str = "/var/run/secrets/omnia/session-api";
/// Directory of the provider references that override those in the live spec.
const OVERRIDE_MOUNT: &str = "/etc/omnia/canary";
/// The file in it.
pub(super) const OVERRIDE_FILE: &str = "override.json";
/// The volume with this file in stable pods.
pub(super) const PROVIDERS_VOLUME: &str = "serin-providers";
/// The writable directory of a standalone container.
const TMP_MOUNT: &str = "/tmp";

/// Lifetime of a ServiceAccount token for a tool. The kubelet renews it in time.
const TOOL_TOKEN_SECONDS: u32 = 3600;

/// The volume with the token for session-api, without its name.
pub(super) fn session_token(token: &SessionApiToken) -> Value {
    let token = object([
        ("path", Some("token".into())),
        ("audience", Some(token.audience.clone()).filter(|audience| !audience.is_empty()).map(Value::from)),
        ("expirationSeconds", Some(token.expiration_seconds.into())),
    ]);
    json!({"projected": {"sources": [{"serviceAccountToken": token}]}})
}

/// The volumes of a pod and the mounts of its containers.
#[derive(Default)]
pub(super) struct Volumes {
    pub(super) volumes: Vec<Value>,
    /// Mounts of the facade container.
    pub(super) facade: Vec<Value>,
    /// Mounts of the runtime container, or of the only container.
    pub(super) runtime: Vec<Value>,
}

/// Which containers mount a volume.
#[derive(Clone, Copy, PartialEq, Eq)]
enum To {
    Runtime,
    Both,
}

impl Volumes {
    /// The volumes of a pod with Omnia's images.
    pub(super) fn of(inputs: &Inputs<'_>) -> Self {
        let mut all = Self::default();
        all.pack(inputs);
        if let Some(registry) = inputs.tool_registry {
            all.tools(inputs);
            all.writable("pack-cache", PACK_CACHE_MOUNT);
            all.tool_credentials(&ToolCredentials::of(registry));
        }
        all.media(inputs.spec());
        if let Some(token) = &inputs.settings.session_api_token {
            all.read_only(To::Both, "session-api-token", session_token(token), SESSION_TOKEN_MOUNT);
        }
        if inputs.side == AgentSide::Candidate {
            let source = json!({"configMap": {"name": names::candidate_config(inputs.agent.name())}});
            all.read_only(To::Both, "canary-override", source, OVERRIDE_MOUNT);
        }
        if inputs.pins_providers() {
            let field = format!("metadata.annotations['{}']", names::PROVIDERS_ANNOTATION);
            let source = json!({"downwardAPI": {"items": [{"path": OVERRIDE_FILE, "fieldRef": {"fieldPath": field}}]}});
            all.read_only(To::Runtime, PROVIDERS_VOLUME, source, OVERRIDE_MOUNT);
        }
        all.user_volumes(inputs.spec());
        all
    }

    /// The volumes of a pod with only the container of the user.
    pub(super) fn of_standalone(inputs: &Inputs<'_>) -> Self {
        let mut all = Self::default();
        all.pack(inputs);
        if let Some(registry) = inputs.tool_registry {
            all.tools(inputs);
            all.tool_credentials(&ToolCredentials::of(registry));
        }
        all.user_volumes(inputs.spec());
        // The user may mount another volume there, for example one with a size limit.
        if !all.runtime.iter().any(|mount| text(mount, "/mountPath").map(Path::new) == Some(Path::new(TMP_MOUNT))) {
            all.writable("serin-tmp", TMP_MOUNT);
        }
        all
    }

    fn pack(&mut self, inputs: &Inputs<'_>) {
        if let Some(name) = &PromptPack::read(inputs.pack).config_map {
            self.read_only(To::Both, "promptpack-config", json!({"configMap": {"name": name}}), PACK_MOUNT);
        }
    }

    fn tools(&mut self, inputs: &Inputs<'_>) {
        let name = tools::config_map_name(inputs);
        self.read_only(To::Runtime, "tools-config", json!({"configMap": {"name": name}}), TOOLS_MOUNT);
    }

    fn user_volumes(&mut self, spec: &Value) {
        self.volumes.extend_from_slice(list(spec, "/runtime/volumes"));
        self.runtime.extend_from_slice(list(spec, "/runtime/volumeMounts"));
        self.volumes.extend_from_slice(list(spec, "/podOverrides/extraVolumes"));
        for mounts in [&mut self.facade, &mut self.runtime] {
            mounts.extend_from_slice(list(spec, "/podOverrides/extraVolumeMounts"));
        }
    }

    fn tool_credentials(&mut self, credentials: &ToolCredentials<'_>) {
        if !credentials.secrets.is_empty() {
            let sources: Vec<Value> = credentials
                .secrets
                .iter()
                .map(|secret| {
                    json!({"secret": {"name": secret.secret, "items": [{"key": secret.key, "path": secret.handler}]}})
                })
                .collect();
            let source = json!({"projected": {"sources": sources}});
            self.read_only(To::Runtime, "tool-secrets", source, TOOL_SECRETS_MOUNT);
        }
        if !credentials.tokens.is_empty() {
            let sources: Vec<Value> = credentials
                .tokens
                .iter()
                .map(|token| {
                    json!({"serviceAccountToken": {
                        "path": format!("{}/token", token.handler),
                        "audience": token.audience,
                        "expirationSeconds": TOOL_TOKEN_SECONDS,
                    }})
                })
                .collect();
            let source = json!({"projected": {"sources": sources}});
            self.read_only(To::Runtime, "tool-sa-tokens", source, TOOL_TOKENS_MOUNT);
        }
    }

    fn media(&mut self, spec: &Value) {
        if text(spec, "/media/storage/type") != Some("local") {
            return;
        }
        let local = |field| text(spec, &format!("/media/storage/local/{field}"));
        if let (Some(claim), Some(path)) = (local("volumeClaim"), local("basePath")) {
            self.volumes.push(json!({"name": "omnia-media-local", "persistentVolumeClaim": {"claimName": claim}}));
            for mounts in [&mut self.facade, &mut self.runtime] {
                mounts.push(json!({"name": "omnia-media-local", "mountPath": path}));
            }
        }
    }

    fn read_only(&mut self, to: To, name: &str, source: Value, path: &str) {
        self.volume(name, source);
        let mount = json!({"name": name, "mountPath": path, "readOnly": true});
        if to == To::Both {
            self.facade.push(mount.clone());
        }
        self.runtime.push(mount);
    }

    fn writable(&mut self, name: &str, path: &str) {
        self.volume(name, json!({"emptyDir": {}}));
        self.runtime.push(json!({"name": name, "mountPath": path}));
    }

    fn volume(&mut self, name: &str, mut source: Value) {
        source["name"] = name.into();
        self.volumes.push(source);
    }
}
