//! Finds the login request of an app, without locking the account.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

use super::client::ProbeClient;
use super::logins::{USUAL_PATHS, described_logins, token_path, usual_logins};
use super::search::ProtocolSearch;
use super::{DetectedProtocol, Detection, DetectionError};

/// Basic authentication adds one. Many apps lock an account after five.
const MAX_REFUSALS: usize = 3;

struct LoginSearch<'a> {
    detection: &'a Detection<'a>,
    tried: Vec<Value>,
    finished_paths: BTreeSet<String>,
    /// How often the app may have checked the password without accepting it.
    refusals: usize,
    /// Whether a login has returned a token.
    is_accepted: bool,
    reasons: BTreeSet<String>,
}

/// The protocol behind a login. `None`: only basic authentication remains.
pub(super) async fn search(detection: &Detection<'_>) -> Result<Option<DetectedProtocol>, DetectionError> {
    let anonymous = Arc::new(detection.credentials.without_account());
    let anonymous = ProbeClient::new(detection, &anonymous, &Value::Null).map_err(DetectionError::Invalid)?;
    let is_email = detection.credentials.has_email_account();
    let mut search = LoginSearch {
        detection,
        tried: Vec::new(),
        finished_paths: BTreeSet::new(),
        refusals: 0,
        is_accepted: false,
        reasons: BTreeSet::new(),
    };
    let mut detected = search.first_working(usual_logins(&existing_paths(&anonymous).await, is_email)).await?;
    if detected.is_none() && search.refusals < MAX_REFUSALS {
        let mut guesses = described_logins(&anonymous.openapi_document().await);
        if guesses.is_empty() {
            // A login can also respond with 404 to an unknown user.
            guesses = usual_logins(&USUAL_PATHS, is_email);
        }
        detected = search.first_working(guesses).await?;
    }
    if detected.is_none() {
        for reason in &search.reasons {
            (detection.note)(&format!("tried to log in: {reason}"));
        }
        if search.is_accepted {
            (detection.note)("the login returns a token, but the app answers no known request with it");
        } else if search.refusals >= MAX_REFUSALS {
            (detection.note)(&format!(
                "stopped after {MAX_REFUSALS} refused logins; check the username and the password"
            ));
        }
        (detection.note)("trying basic authentication");
    }
    Ok(detected)
}

/// The usual login paths that the app has. Some apps send one status for every unknown path, so a
/// status that most paths share does not count.
async fn existing_paths(anonymous: &ProbeClient) -> Vec<&'static str> {
    let mut responses = Vec::new();
    for path in USUAL_PATHS {
        responses.push((path, anonymous.status_of_empty_post(path).await));
    }
    let is_common = |status| responses.iter().filter(|(_, other)| *other == status).count() * 2 > USUAL_PATHS.len();
    let existing =
        responses.iter().filter(|(_, status)| !matches!(status, None | Some(404 | 405)) && !is_common(*status));
    existing.map(|(path, _)| *path).collect()
}

impl LoginSearch<'_> {
    async fn first_working(&mut self, guesses: Vec<Value>) -> Result<Option<DetectedProtocol>, DetectionError> {
        let detection = self.detection;
        for guess in guesses {
            let path = guess["path"].to_string();
            if self.refusals >= MAX_REFUSALS || detection.is_out_of_time() {
                break;
            }
            if self.finished_paths.contains(&path) || self.tried.contains(&guess) {
                continue;
            }
            let Some(login) = self.submit(guess).await? else { continue };
            (detection.note)(&format!("trying the login at {path}"));
            if let Some(mut detected) = ProtocolSearch::new(detection, detection.client(&login)?).run().await? {
                detected.fields["login"] = login;
                return Ok(Some(detected));
            }
            if login["tokenPath"].is_string() {
                // Another format at this path would get the same token.
                self.is_accepted = true;
                self.finished_paths.insert(path);
            } else {
                // A failed login can set a cookie too.
                self.refusals += 1;
            }
        }
        Ok(None)
    }

    /// The `login` with its `tokenPath`, if the app seems to accept it.
    async fn submit(&mut self, mut login: Value) -> Result<Option<Value>, DetectionError> {
        self.tried.push(login.clone());
        let path = login["path"].to_string();
        let Some(response) = self.detection.client(&login)?.log_in().await else { return Ok(None) };
        match (response.status.as_u16(), token_path(&response.document().await)) {
            (200..=299, Some(token_path)) => login["tokenPath"] = token_path.into(),
            (200..=299 | 302 | 303, None) if response.sets_cookie() => {}
            (404 | 405, _) => {
                self.finished_paths.insert(path);
                return Ok(None);
            }
            (status, _) => {
                // These two refuse the format, before the app reads the password.
                self.refusals += usize::from(!matches!(status, 415 | 422));
                self.reasons.insert(format!("{path} responds with {}, without a token or a cookie", response.status));
                return Ok(None);
            }
        }
        Ok(Some(login))
    }
}
