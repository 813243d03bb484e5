//! Tries the guesses with one login, until the agent answers.

use std::collections::{BTreeSet, VecDeque};

use serde_json::{Value, json};

use super::client::{FailedGuess, ProbeClient};
use super::evidence::{AnsweredGuess, TestedGuess};
use super::non_answer::{NonAnswer, is_same_text};
use super::openapi::completed_request;
use super::targets::{ChatTarget, ROUTE, ServerPaths, merged};
use super::{DetectedProtocol, Detection, DetectionError};
use serin_base::text::{one_line, shorten};

/// How many targets of one kind get a message. Each can cost money.
const MAX_TRIED: usize = 5;

/// How many targets a note names.
const MAX_LISTED: usize = 20;

/// How much of an answer a note has.
const MAX_QUOTED: usize = 100;

pub(super) struct ProtocolSearch<'a> {
    pub(super) detection: &'a Detection<'a>,
    pub(super) client: ProbeClient,
    tried: Vec<Value>,
    /// Of the failed guesses.
    statuses: BTreeSet<u16>,
    /// The errors that notes have shown.
    shown: BTreeSet<String>,
    /// Each further request to one of these paths could start a job.
    paths_of_receipts: Vec<Value>,
    /// A guess that gets one of these texts is no better than the earlier one that got it.
    pub(super) fixed_texts: Vec<String>,
    /// Whether no test of the memory has ended with an error.
    pub(super) answers_two_turns: bool,
}

impl<'a> ProtocolSearch<'a> {
    pub(super) fn new(detection: &'a Detection<'a>, client: ProbeClient) -> Self {
        Self {
            detection,
            client,
            tried: Vec::new(),
            statuses: BTreeSet::new(),
            shown: BTreeSet::new(),
            paths_of_receipts: Vec::new(),
            fixed_texts: Vec::new(),
            answers_two_turns: true,
        }
    }

    pub(super) fn detected(self, fields: Value) -> DetectedProtocol {
        let Self { client, answers_two_turns, .. } = self;
        DetectedProtocol { answers_two_turns, keeps_conversations: false, fields, choice: None, client }
    }

    /// Says what the test of the `best` guess has shown.
    pub(super) fn conclude(self, best: TestedGuess) -> DetectedProtocol {
        (self.detection.note)(&best.memory_note());
        let keeps_conversations = best.keeps_conversations();
        DetectedProtocol { keeps_conversations, ..self.detected(best.answered.fields) }
    }

    pub(super) async fn run(mut self) -> Result<Option<DetectedProtocol>, DetectionError> {
        let Some((answered, choice)) = self.first_route().await? else { return Ok(None) };
        let best = self.best_at_route(answered).await;
        Ok(Some(DetectedProtocol { choice, ..self.conclude(best) }))
    }

    /// The first guess that is answered, and which target that is if there are several.
    async fn first_route(&mut self) -> Result<Option<(AnsweredGuess, Option<String>)>, DetectionError> {
        // 1. What the server lists, and the usual requests.
        let unknown = ServerPaths { openapi: &Value::Null, named: &self.detection.path };
        let mut targets = merged(self.described_targets(unknown).await);
        if let Some(found) = self.first_target(&targets).await? {
            return Ok(Some(found));
        }
        if let Some(answered) = self.first_blind(unknown.usual_guesses(self.model())).await {
            return Ok(Some((self.with_session(answered).await, None)));
        }

        // 2. What its OpenAPI document adds, unless only the credentials are missing.
        if !self.is_locked() {
            let openapi = self.client.openapi_document().await;
            let paths = ServerPaths { openapi: &openapi, ..unknown };
            let mut new = if openapi.is_null() { Vec::new() } else { merged(self.described_targets(paths).await) };
            new.retain(|target| target.kind == ROUTE || !targets.iter().any(|known| known.guesses == target.guesses));
            if let Some(found) = self.first_target(&new).await? {
                return Ok(Some(found));
            }
            if let Some(answered) = self.first_blind(paths.blind_guesses(self.model())).await {
                return Ok(Some((answered, None)));
            }
            targets.extend(new);
        }
        let untried = Vec::from_iter(targets.iter().filter(|target| !self.has_tried(target)));
        if !untried.is_empty() {
            (self.detection.note)(&format!("not tried without --target: {}", list(&untried)));
        }
        Ok(None)
    }

    fn model(&self) -> &'a str {
        self.detection.name.unwrap_or(self.detection.agent)
    }

    /// Whether each route that exists has refused the credentials.
    fn is_locked(&self) -> bool {
        let is_open = self.statuses.iter().any(|status| !matches!(status, 401 | 403..=405));
        self.client.is_refused() || self.statuses.contains(&401) && !is_open
    }

    /// What to check after no variant of an example request was answered.
    pub(super) fn advice(&self) -> &'static str {
        if !self.paths_of_receipts.is_empty() {
            "pass a request whose response has the answer, or write a test with `http.followUp` or `http.answerPath`"
        } else if self.statuses.iter().any(|status| matches!(status, 401 | 403)) {
            "check that the command works, and that its token has not expired"
        } else if self.statuses.iter().any(|status| matches!(status, 400 | 406..=428)) {
            "the app refuses the request as invalid; check whether it needs the example's IDs or an omitted field"
        } else {
            "see the errors above, and check that the command works"
        }
    }

    pub(super) fn has_found_route(&self) -> bool {
        self.statuses.iter().any(|status| !matches!(status, 404 | 405))
    }

    /// The first target that answers, and which one that is if there are several.
    async fn first_target(
        &mut self,
        targets: &[ChatTarget],
    ) -> Result<Option<(AnsweredGuess, Option<String>)>, DetectionError> {
        let chosen = self.chosen(targets)?;
        for target in
            chosen.chunk_by(|one, next| one.kind == next.kind).flat_map(|of_kind| of_kind.iter().take(MAX_TRIED))
        {
            if let Some(answered) = self.first_answered(target.all_guesses()).await {
                let choice = (chosen.len() > 1).then(|| {
                    format!("the server has {}; the test uses {target}, the first that answers", list(&chosen))
                });
                return Ok(Some((answered, choice)));
            }
        }
        Ok(None)
    }

    async fn first_blind(&mut self, mut guesses: Vec<Value>) -> Option<AnsweredGuess> {
        guesses.retain(|guess| !self.paths_of_receipts.contains(&guess["path"]));
        if let Some(name) = self.detection.name {
            // Another API must not replace the one that the user has asked for.
            guesses.retain(|guess| guess["model"] == name || guess["http"]["body"]["model"] == name);
        }
        self.first_answered(guesses).await
    }

    /// A route can answer a bare message, and have optional fields for the session or the history.
    /// Only its schema names them.
    async fn with_session(&mut self, answered: AnsweredGuess) -> AnsweredGuess {
        let fields = &answered.fields;
        let text = fields["http"].to_string();
        if fields["protocol"] != "http" || text.contains("{{history}}") || text.contains("{{conversationId}}") {
            return answered;
        }
        let openapi = self.client.openapi_document().await;
        let described = ServerPaths { openapi: &openapi, named: "" }.guess_at(fields["path"].as_str().unwrap_or("/"));
        self.first_answered(Vec::from_iter(described)).await.unwrap_or(answered)
    }

    /// Whether the target has received a request. For a route, any request to its path counts.
    fn has_tried(&self, target: &ChatTarget) -> bool {
        let has_tried_route = target.kind == ROUTE && self.tried.iter().any(|guess| guess["path"] == target.name);
        has_tried_route || target.guesses.iter().any(|guess| self.tried.contains(guess))
    }

    async fn described_targets(&self, paths: ServerPaths<'_>) -> Vec<ChatTarget> {
        let card = self.client.agent_card(paths.named).await;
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
    fn chosen<'t>(&self, targets: &'t [ChatTarget]) -> Result<Vec<&'t ChatTarget>, DetectionError> {
        let mut chosen = Vec::from_iter(targets);
        if let Some(name) = self.detection.name {
            chosen.retain(|target| target.kind != ROUTE);
            if !chosen.is_empty() && chosen.iter().all(|target| target.name != name) {
                return Err(DetectionError::UnknownTarget { name: name.to_owned(), known: list(&chosen) });
            }
            chosen.retain(|target| target.name == name);
            return Ok(chosen);
        }
        chosen.retain(|target| target.is_chat);
        chosen.sort_by_key(|target| target.name != self.detection.agent);
        if let Some(choose) = self.detection.choose {
            let labels = Vec::from_iter(chosen.iter().map(ToString::to_string));
            let index = choose(&labels).map_err(DetectionError::Invalid)?;
            return Ok(Vec::from_iter(index.map(|index| chosen[index])));
        }
        Ok(chosen)
    }

    pub(super) async fn first_answered(&mut self, guesses: Vec<Value>) -> Option<AnsweredGuess> {
        let mut open = VecDeque::from(guesses);
        while let Some(mut guess) = open.pop_front() {
            if self.tried.contains(&guess) || self.detection.is_out_of_time() || self.client.is_refused() {
                continue;
            }
            self.tried.push(guess.clone());
            let what = format!("protocol {} at {}", guess["protocol"], guess["path"]);
            let FailedGuess { why, status, document, non_answer } = match self.client.confirm(&mut guess).await {
                Ok(answered) if self.fixed_texts.iter().any(|text| is_same_text(text, &answered.text)) => continue,
                Ok(answered) => {
                    (self.detection.note)(&format!(
                        "detected {what}; the agent answers {:?}",
                        shorten(&one_line(&answered.text), MAX_QUOTED)
                    ));
                    return Some(answered);
                }
                Err(failure) => failure,
            };
            self.statuses.extend(status);
            // Many validation errors repeat the request, so each would differ.
            if self.shown.insert(format!("{what} {status:?}")) && self.shown.insert(why.clone()) {
                (self.detection.note)(&format!("tried {what}: {why}"));
            }
            let is_receipt = non_answer == Some(NonAnswer::Receipt);
            if is_receipt {
                self.paths_of_receipts.push(guess["path"].clone());
            }
            if is_receipt || matches!(status, Some(401 | 403 | 404 | 405)) {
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
