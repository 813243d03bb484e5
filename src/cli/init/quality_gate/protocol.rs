//! `--url`: finds the protocol of a running agent, and confirms it with one message.

use std::sync::Arc;

use serde_json::{Value, json};
use url::Url;

use super::{QualityGateSearch, guesses};
use crate::api::ConversationQuery;
use crate::api::analysis::provider_text::parse_url;
use crate::cli::common::conversations::{AGENT_TOKEN, credentials, endpoint, invalid, secret};
use crate::cli::exit::Failure;
use crate::cli::output::print_note;
use crate::manifest::read_cases;
use crate::measure::Credentials;
use crate::measure::conversation::{RequestCounts, Respondent as _};
use crate::text::{one_line, shorten};

const MESSAGE: &str = "Hello!";

/// How much of an answer a note has.
const MAX_QUOTED: usize = 100;

impl QualityGateSearch<'_> {
    /// The fields of `conversation` for the agent at `url`. `None`: no guess has worked.
    pub(super) async fn protocol(&self, url: &str) -> Result<Option<Value>, Failure> {
        let url = parse_url(url).map_err(|why| invalid("--url", &why))?;
        let (token, name) = (secret(std::env::var(AGENT_TOKEN).ok()), &self.agent.name);
        let credentials = credentials(&[], token.clone())?;
        for mut guess in self.guesses(&url, &credentials).await {
            let what = format!("protocol {} at {}", guess["protocol"], guess["path"]);
            match self.confirm(&url, &credentials, &mut guess).await {
                Err(why) => print_note(&format!("tried {what}: {why}")),
                Ok(answer) => {
                    print_note(&format!(
                        "detected {what}; the agent answers {:?}",
                        shorten(&one_line(&answer), MAX_QUOTED)
                    ));
                    if token.is_some() {
                        guess["secretRef"] = self.secret(
                            "tests",
                            &format!("--from-literal=agent={name} --from-literal=token=\"${AGENT_TOKEN}\""),
                        );
                    }
                    return Ok(Some(guess));
                }
            }
        }
        print_note("note: no protocol detected; set it in the RolloutAnalysis, and try it with `serin eval`");
        Ok(None)
    }

    async fn guesses(&self, url: &Url, credentials: &Credentials) -> Vec<Value> {
        let named = url.path().trim_end_matches('/');
        let first_of = async |paths: &[&str]| {
            let mut url = url.clone();
            for path in paths {
                url.set_path(path);
                if let Ok(document) = self.source.document(&url, credentials).await {
                    return document;
                }
            }
            Value::Null
        };
        let card = first_of(&[&format!("{named}/.well-known/agent-card.json"), "/.well-known/agent.json"]).await;
        let openapi = first_of(&["/openapi.json", "/api/openapi.json", "/api-json", "/v3/api-docs"]).await;
        let apps = if openapi["paths"]["/list-apps"].is_null() { Value::Null } else { first_of(&["/list-apps"]).await };
        let base = guesses::openai_base(&openapi, named);
        let openai = guesses::of_openai(base, &first_of(&[&format!("{base}/models")]).await);
        let described = [guesses::of_card(&card), guesses::of_adk(&apps), guesses::of_openapi(&openapi, named)];
        described
            .into_iter()
            .flatten()
            .chain([openai])
            .chain(guesses::of_path(named).filter(|_| openapi.is_null()))
            .collect()
    }

    /// Returns the answer to one message. Adds its path to a `guess` that needs one.
    async fn confirm(&self, url: &Url, credentials: &Arc<Credentials>, guess: &mut Value) -> Result<String, String> {
        let mut fields = guess.clone();
        fields["tests"] = json!([{"turns": [{"message": MESSAGE}]}]);
        let query = ConversationQuery::read(&fields)?;
        let agent = endpoint(&url.origin().ascii_serialization(), &query, None, &self.agent.name, credentials)?;
        let answers =
            agent.converse("init", &read_cases(&query, None)?[0].turns, &mut RequestCounts::default()).await?;
        let mut text = agent.mask(&answers[0].text);
        let is_whole_body = guess["protocol"] == "http" && guess["http"]["answerPath"].is_null();
        if is_whole_body
            && let Ok(response @ (Value::Object(_) | Value::Array(_) | Value::String(_))) = serde_json::from_str(&text)
        {
            let unknown = || format!("no known field has the answer in {:?}", shorten(&text, MAX_QUOTED));
            let (path, answer) = guesses::answer_in(&response, MESSAGE).ok_or_else(unknown)?;
            (guess["http"]["answerPath"], text) = (format!("{{${path}}}").into(), answer.to_owned());
        } else if is_whole_body && text.starts_with("{\"") {
            return Err(format!("no known field has the answer in the events {:?}", shorten(&text, MAX_QUOTED)));
        }
        if text.trim().is_empty() { Err("the answer is empty".to_owned()) } else { Ok(text) }
    }
}
