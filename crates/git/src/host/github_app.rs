//! Logs in as a GitHub App: its private key signs a request for a token that lasts an hour.

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::{SignedDuration, Timestamp};
use reqwest::Method;
use rustls::SignatureScheme;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::json;
use tokio::sync::Mutex;

use super::api::{Api, Login, not_sent, unexpected};
use super::github::api_root;
use super::{GitHubApp, HostError, HostSettings};
use crate::{Secret, TokenIssuer};
use serin_io::clock::{Clock as _, SystemClock};

/// A token is replaced this long before it expires, because a fetch can take minutes.
const MARGIN: SignedDuration = SignedDuration::from_mins(10);

#[derive(Debug)]
pub(super) struct AppTokens {
    api: Api,
    app: GitHubApp,
    repository: String,
    /// The last token, and when it expires.
    last: Mutex<Option<(Secret, Timestamp)>>,
}

impl AppTokens {
    pub(super) fn new(settings: &HostSettings, app: GitHubApp) -> Self {
        let api = Api::new(api_root(settings), settings.access.clone(), Login::Token);
        Self { api, app, repository: settings.repository.clone(), last: Mutex::default() }
    }

    /// A token for this repository only.
    pub(super) async fn current(&self) -> Result<Secret, HostError> {
        let mut last = self.last.lock().await;
        let now = SystemClock.now();
        if let Some((token, _)) = last.as_ref().filter(|(_, end)| end.duration_since(now) > MARGIN) {
            return Ok(token.clone());
        }
        let file = self.app.key_file.display();
        let proof =
            self.sign(now).map_err(|why| not_sent(format!("cannot use the key of the app in {file}: {why}")))?;
        let path = format!("/repos/{}/installation", self.repository);
        let id = self.api.send(Method::GET, &path, None, &proof).await?.0["id"].as_u64().ok_or_else(unexpected)?;
        let scope = json!({"repositories": [self.repository.rsplit('/').next()]});
        let path = format!("/app/installations/{id}/access_tokens");
        let (issued, _) = self.api.send(Method::POST, &path, Some(&scope), &proof).await?;
        let token = Secret::new(issued["token"].as_str().ok_or_else(unexpected)?);
        let end = issued["expires_at"].as_str().and_then(|end| end.parse().ok()).ok_or_else(unexpected)?;
        *last = Some((token.clone(), end));
        Ok(token)
    }

    pub(super) async fn forget(&self) {
        *self.last.lock().await = None;
    }

    /// A JSON Web Token. GitHub accepts ten minutes at most, and its clock may differ.
    fn sign(&self, now: Timestamp) -> Result<String, String> {
        let key = PrivateKeyDer::from_pem_file(&self.app.key_file).map_err(|error| error.to_string())?;
        let key = any_supported_type(&key).map_err(|error| error.to_string())?;
        let signer = key.choose_scheme(&[SignatureScheme::RSA_PKCS1_SHA256]).ok_or("it is not an RSA key")?;
        let claims = json!({"iss": self.app.id, "iat": now.as_second() - 60, "exp": now.as_second() + 9 * 60});
        let parts = [json!({"alg": "RS256", "typ": "JWT"}), claims];
        let text = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = signer.sign(text.as_bytes()).map_err(|error| error.to_string())?;
        Ok(format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

#[async_trait]
impl TokenIssuer for AppTokens {
    async fn token(&self) -> Result<Secret, String> {
        self.current().await.map_err(|error| error.why)
    }
}
