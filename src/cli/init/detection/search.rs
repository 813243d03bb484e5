//! Tries the guesses with one login, until the agent answers.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, IsTerminal as _};

use serde_json::{Value, json};

use super::client::{FailedGuess, ProbeClient, read_query};
use super::openapi::{DOCUMENT_PATHS, completed_request};
use super::targets::{ChatTarget, ROUTE, ServerPaths, merged};
use super::{DetectedProtocol, Detection};
use crate::cli::exit::{Failure, not_found, usage};
use crate::cli::init::choice::{choose, prefer};
use crate::cli::output::print_note;
use crate::text::{one_line, shorten};

/// How many targets of one kind get a message. Each can cost money.
const MAX_TRIED: usize = 5;

/// How many targets a note names.
const MAX_LISTED: usize = 20;

/// How much of an answer a note has.
const MAX_QUOTED: usize = 100;

pub(super) struct ProtocolSearch<'a> {
    detection: &'a Detection<'a>,
    client: ProbeClient,
    tried: Vec<Value>,
    /// The errors that notes have shown.
    shown: BTreeSet<String>,
}

impl<'a> ProtocolSearch<'a> {
    pub(super) fn new(detection: &'a Detection<'a>, client: ProbeClient) -> Self {
        Self { detection, client, tried: Vec::new(), shown: BTreeSet::new() }
    }

    fn detected(&self, fields: Value, choice: Option<String>) -> Result<DetectedProtocol, Failure> {
        let endpoint = read_query(&fields).and_then(|query| self.client.endpoint(&query)).map_err(usage)?;
        Ok(DetectedProtocol { fields, choice, endpoint })
    }

    pub(super) async fn run(mut self) -> Result<Option<DetectedProtocol>, Failure> {
        let openapi = self.client.first_document(&DOCUMENT_PATHS).await;
        let paths = ServerPaths { openapi: &openapi, named: self.detection.path };
        let targets = merged(self.described_targets(paths).await);
        let chosen = self.chosen(&targets)?;
        for target in
            chosen.chunk_by(|one, next| one.kind == next.kind).flat_map(|of_kind| of_kind.iter().take(MAX_TRIED))
        {
            if let Some(fields) = self.first_answered(target.all_guesses()).await {
                let choice = (chosen.len() > 1).then(|| {
                    format!("the server has {}; the test uses {target}, the first that answers", list(&chosen))
                });
                return self.detected(fields, choice).map(Some);
            }
        }
        let mut guesses = paths.blind_guesses(self.detection.name.unwrap_or(self.detection.agent));
        if let Some(name) = self.detection.name {
            // Another API must not replace the one that the user has asked for.
            guesses.retain(|guess| guess["model"] == name || guess["http"]["body"]["model"] == name);
        }
        if let Some(fields) = self.first_answered(guesses).await {
            return self.detected(fields, None).map(Some);
        }
        let untried = Vec::from_iter(targets.iter().filter(|target| !self.has_tried(target)));
        if !untried.is_empty() {
            print_note(&format!("not tried without --target: {}", list(&untried)));
        }
        Ok(None)
    }

    /// Whether the target has received a request. For a route, any request to its path counts.
    fn has_tried(&self, target: &ChatTarget) -> bool {
        let has_tried_route = target.kind == ROUTE && self.tried.iter().any(|guess| guess["path"] == target.name);
        has_tried_route || target.guesses.iter().any(|guess| self.tried.contains(guess))
    }

    async fn described_targets(&self, paths: ServerPaths<'_>) -> Vec<ChatTarget> {
        let below_path = format!("{}/.well-known/agent-card.json", paths.named);
        let card =
            self.client.first_document(&[&below_path, "/.well-known/agent-card.json", "/.well-known/agent.json"]).await;
        let mut targets = Vec::new();
        for recipe in paths.listing_recipes() {
            if let Some(list) = &recipe.detect.list
                && let Some(response) = self.client.document(&list.request).await
            {
                targets.extend(recipe.targets_in(&response));
            }
        }
        let has_path = |target: &ChatTarget| target.guesses.iter().any(|guess| guess["path"] == paths.named);
        if targets.iter().any(has_path) {
            targets.retain(has_path);
            return targets;
        }
        targets.extend(paths.routes());
        if let Some(agent) = paths.agent_in(&card) {
            // A card at the root says little about another path.
            targets.insert(if agent.guesses.len() == 1 { 0 } else { targets.len() }, agent);
        }
        targets
    }

    /// The targets that may get a message, in order.
    fn chosen<'t>(&self, targets: &'t [ChatTarget]) -> Result<Vec<&'t ChatTarget>, Failure> {
        let mut chosen = Vec::from_iter(targets);
        if let Some(name) = self.detection.name {
            chosen.retain(|target| target.kind != ROUTE);
            prefer(&mut chosen, |target| target.name == name);
            if chosen.first().is_some_and(|target| target.name != name) {
                return Err(not_found(format!("--target {name:?} not found; the server has {}", list(&chosen))));
            }
            return Ok(chosen);
        }
        chosen.retain(|target| target.is_chat);
        chosen.sort_by_key(|target| target.name != self.detection.agent);
        if io::stdin().is_terminal() {
            return Ok(Vec::from_iter(choose("API", chosen, ToString::to_string, "--target NAME")?));
        }
        Ok(chosen)
    }

    async fn first_answered(&mut self, guesses: Vec<Value>) -> Option<Value> {
        let mut open = VecDeque::from(guesses);
        while let Some(mut guess) = open.pop_front() {
            if self.tried.contains(&guess) || self.detection.is_out_of_time() {
                continue;
            }
            self.tried.push(guess.clone());
            let what = format!("protocol {} at {}", guess["protocol"], guess["path"]);
            let FailedGuess { why, status, document } = match self.client.confirm(&mut guess).await {
                Ok(answer) => {
                    print_note(&format!(
                        "detected {what}; the agent answers {:?}",
                        shorten(&one_line(&answer), MAX_QUOTED)
                    ));
                    return Some(guess);
                }
                Err(failure) => failure,
            };
            // Many validation errors repeat the request, so each would differ.
            if self.shown.insert(format!("{what} {status:?}")) && self.shown.insert(why.clone()) {
                print_note(&format!("tried {what}: {why}"));
            }
            if matches!(status, Some(401 | 403 | 404 | 405)) {
                open.retain(|other| other["path"] != guess["path"]);
            } else if let Some(body) = guess["http"].get("body").and_then(|sent| completed_request(sent, &document)) {
                open.push_front(json!({"protocol": "http", "path": guess["path"], "http": {"body": body}}));
            }
        }
        None
    }
}

fn list(targets: &[&ChatTarget]) -> String {
    let names = Vec::from_iter(targets.iter().take(MAX_LISTED).map(ToString::to_string)).join(", ");
    if targets.len() > MAX_LISTED { format!("{names} and {} more", targets.len() - MAX_LISTED) } else { names }
}
