//! The agent and the judge that `serin eval` and `serin init` talk to.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::cli::exit::{Failure, not_found, usage};
use crate::cli::output::print_note;
use serin_api::analysis::conversation::{JudgeApi, JudgeModel};
use serin_base::encoding::text_of;
use serin_base::object::{Kind, Object, ObjectKey};
use serin_io::files;
use serin_manifest::workload::prompt::prompt_in_file;
use serin_measure::Credentials;
use serin_measure::conversation::MAX_PROMPT_BYTES;

pub(crate) const JUDGE_KEY: &str = "SERIN_JUDGE_API_KEY";

pub(crate) const CREDENTIALS_HINT: &str = "set SERIN_AGENT_USERNAME and SERIN_AGENT_PASSWORD, or SERIN_AGENT_TOKEN";

/// A settings file can be much larger than the prompt in it.
const MAX_PROMPT_FILE_BYTES: usize = 16 * 1024 * 1024;

/// The keys of the Secret for an agent, and the environment variables that stand for them.
const AGENT_VARIABLES: [(&str, &str); 8] = [
    ("token", "SERIN_AGENT_TOKEN"),
    ("username", "SERIN_AGENT_USERNAME"),
    ("password", "SERIN_AGENT_PASSWORD"),
    ("tokenUrl", "SERIN_AGENT_TOKEN_URL"),
    ("clientId", "SERIN_AGENT_CLIENT_ID"),
    ("clientSecret", "SERIN_AGENT_CLIENT_SECRET"),
    ("scope", "SERIN_AGENT_SCOPE"),
    ("audience", "SERIN_AGENT_AUDIENCE"),
];

/// The agent's credentials in the environment, as a Secret would have them.
pub(crate) struct CredentialVariables(Object);

impl CredentialVariables {
    pub(crate) fn read(variable: impl Fn(&str) -> Option<String>) -> Self {
        let mut object = Object::bare(&ObjectKey::new(Kind::SECRET, "", ""));
        for (key, name) in AGENT_VARIABLES {
            if let Some(value) = secret(variable(name)) {
                object.set(&["data", key], STANDARD.encode(value));
            }
        }
        Self(object)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.at("/data").is_none()
    }

    pub(crate) fn credentials(&self) -> Result<Credentials, Failure> {
        Credentials::of_agent(&self.0).map_err(|why| invalid("the variables SERIN_AGENT_*", &why))
    }

    /// The flags of `kubectl create secret` that copy the variables, without showing their values.
    pub(crate) fn kubectl_flags(&self) -> String {
        let set = AGENT_VARIABLES.iter().filter(|(key, _)| self.0.at(&format!("/data/{key}")).is_some());
        Vec::from_iter(set.map(|(key, name)| format!("--from-literal={key}=\"${name}\""))).join(" ")
    }
}

/// The judge of a `provider`, with the overrides of `--judge-url` and `--judge-model`.
pub(crate) fn judge_model(
    provider: Option<&Object>,
    base: Option<&str>,
    model: Option<&str>,
) -> Result<JudgeModel, Failure> {
    let url = |api: JudgeApi, base: &str| api.url(base).map_err(|why| invalid("--judge-url", &why));
    let mut judge = match (provider, base, model) {
        (Some(provider), ..) => JudgeModel::read(provider).map_err(usage)?,
        (None, Some(base), Some(model)) => {
            let api = JudgeApi::OpenAi;
            JudgeModel {
                api,
                url: url(api, base)?,
                model: model.to_owned(),
                headers: BTreeMap::new(),
                temperature: None,
                max_tokens: None,
            }
        }
        (None, ..) => {
            return Err(
                not_found("the Provider of the judge is not in these files").hint("set --judge-url and --judge-model")
            );
        }
    };
    if let Some(base) = base {
        // The flag means the same whatever the Provider is, although `vllm` would append `/v1`.
        let api = if judge.api == JudgeApi::SelfHosted { JudgeApi::OpenAi } else { judge.api };
        judge.url = url(api, base)?;
    }
    Ok(JudgeModel { model: model.map_or(judge.model, str::to_owned), ..judge })
}

pub(crate) fn invalid(flag: &str, why: &str) -> Failure {
    usage(format!("{flag}: {why}"))
}

/// The value of a variable, unless it is blank.
pub(crate) fn secret(value: Option<String>) -> Option<String> {
    value.map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Reads the file of `--prompt`.
pub(crate) fn read_prompt(file: &Path) -> Result<String, Failure> {
    let name = file.to_string_lossy();
    let bytes = files::read(file, MAX_PROMPT_FILE_BYTES);
    if bytes.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::FileTooLarge) {
        return Err(invalid("--prompt", &format!("{name} is larger than {} MiB", MAX_PROMPT_FILE_BYTES / 1024 / 1024)));
    }
    let text = text_of(bytes).map_err(|why| not_found(format!("cannot read {name}: {why}")))?;
    let text = prompt_in_file(&name, &text, |warning| print_note(&format!("warning: {warning}"))).map_err(|why| {
        invalid("--prompt", &format!("{name}: {why}"))
            .hint("fix that line, for example with quotes around its text; if the file is plain text, name it *.txt")
    })?;
    if text.len() > MAX_PROMPT_BYTES {
        return Err(invalid("--prompt", &format!("the prompt is larger than {} KiB", MAX_PROMPT_BYTES / 1024)));
    }
    Ok(text)
}
