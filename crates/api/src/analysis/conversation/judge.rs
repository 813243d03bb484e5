//! The model that grades `llm-rubric`, from its Provider.

use std::collections::BTreeMap;

use url::Url;

use crate::analysis::provider_text::parse_url;
use serin_base::object::Object;

/// The API of Gemini that is compatible with that of OpenAI.
const GEMINI: &str = "https://generativelanguage.googleapis.com/v1beta/openai";

/// The API of a judge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JudgeApi {
    OpenAi,
    /// The same, on a server whose `baseURL` has no `/v1`.
    SelfHosted,
    Claude,
}

/// A judge, without its key.
#[derive(Clone, Debug, PartialEq)]
pub struct JudgeModel {
    pub api: JudgeApi,
    /// Where to post.
    pub url: Url,
    pub model: String,
    pub headers: BTreeMap<String, String>,
    /// `defaults.temperature`.
    pub temperature: Option<f64>,
    /// `defaults.maxTokens`.
    pub max_tokens: Option<i64>,
}

impl JudgeModel {
    /// Reads a Provider.
    ///
    /// # Errors
    /// Why it cannot be a judge.
    pub fn read(provider: &Object) -> Result<Self, String> {
        Self::read_spec(provider).map_err(|why| format!("Provider {:?} cannot be the judge: {why}", provider.name()))
    }

    fn read_spec(provider: &Object) -> Result<Self, String> {
        let text = |pointer: &str| provider.text(pointer).filter(|text| !text.is_empty());
        let (api, usual) = match text("/spec/type") {
            Some("openai") => (JudgeApi::OpenAi, Some("https://api.openai.com")),
            Some("ollama" | "vllm") => (JudgeApi::SelfHosted, None),
            Some("claude") => (JudgeApi::Claude, Some("https://api.anthropic.com")),
            Some("gemini") => return Err(format!("use the type openai, with the baseURL {GEMINI}")),
            _ => return Err("its type must be openai, ollama, vllm or claude".to_owned()),
        };
        if text("/spec/platform/type").is_some() {
            return Err("spec.platform is not supported; set spec.baseURL to an OpenAI-compatible proxy".to_owned());
        }
        if text("/spec/credential/envVar").or(text("/spec/credential/filePath")).is_some() {
            return Err("its key must be in spec.credential.secretRef".to_owned());
        }
        let headers = provider.spec()["headers"].as_object().into_iter().flatten();
        Ok(Self {
            api,
            url: api.url(text("/spec/baseURL").or(usual).ok_or("spec.baseURL is required")?)?,
            model: text("/spec/model").ok_or("spec.model is required")?.to_owned(),
            headers: headers.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned()))).collect(),
            temperature: text("/spec/defaults/temperature").and_then(|text| text.parse().ok()),
            max_tokens: provider.integer("/spec/defaults/maxTokens").filter(|tokens| *tokens > 0),
        })
    }
}

impl JudgeApi {
    /// The URL for requests to the server at `base`, as Omnia's runtime makes it. A `base` that is
    /// the whole URL stays.
    pub fn url(self, base: &str) -> Result<Url, String> {
        let mut url = parse_url(base)?;
        let base = url.path().trim_end_matches('/');
        url.set_path(&match self {
            Self::OpenAi | Self::SelfHosted if base.ends_with("/chat/completions") => base.to_owned(),
            Self::Claude if base.ends_with("/v1/messages") => base.to_owned(),
            Self::OpenAi if !base.is_empty() => format!("{base}/chat/completions"),
            Self::OpenAi | Self::SelfHosted => format!("{}/v1/chat/completions", base.trim_end_matches("/v1")),
            Self::Claude if base.is_empty() => "/v1/messages".to_owned(),
            Self::Claude => format!("{base}/messages"),
        });
        Ok(url)
    }
}
