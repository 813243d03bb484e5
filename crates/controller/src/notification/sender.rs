//! Posts notifications. Reads the URL and the key for each notification, so a new Secret needs no
//! restart.

use std::time::Duration;

use async_trait::async_trait;
use hmac::{Hmac, KeyInit as _, Mac as _};
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{StatusCode, Url};
use sha2::Sha256;

use super::{DeliveryError, Notification, NotificationSender, RecipientSettings};
use serin_base::text::hex;
use serin_io::http;

const TIMEOUT: Duration = Duration::from_secs(15);

pub struct HttpSender(pub RecipientSettings);

impl HttpSender {
    /// The URL of the recipient.
    pub fn url(&self) -> Result<Url, String> {
        let (text, from) = self.0.url.read()?;
        let url = Url::parse(text.trim()).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        url.ok_or_else(|| format!("{from} does not have an http or https URL"))
    }

    async fn post(&self, notification: &Notification) -> Result<reqwest::Response, String> {
        let (url, RecipientSettings { kind, secret, ca_file, .. }) = (self.url()?, &self.0);
        let read =
            |file: &std::path::PathBuf| std::fs::read(file).map_err(|error| format!("{}: {error}", file.display()));
        let authorities = ca_file.as_ref().map(read).transpose()?;
        let cause = |error| http::cause(&error, "caFile");
        // After a redirect, the request would be a GET that succeeds.
        let client = http::builder_for(&url, authorities.as_deref())?.redirect(Policy::none()).timeout(TIMEOUT);
        let (body, content_type) = notification.payload(*kind);
        let body = body.to_string();
        let mut request = client.build().map_err(cause)?.post(url).header(CONTENT_TYPE, content_type);
        if let Some(secret) = secret {
            let mac = Hmac::<Sha256>::new_from_slice(secret.read()?.0.as_bytes()).expect("any length");
            let digest = mac.chain_update(&body).finalize().into_bytes();
            request = request.header("X-Signature", format!("sha256={}", hex(&digest)));
        }
        request.body(body).send().await.map_err(cause)
    }
}

#[async_trait]
impl NotificationSender for HttpSender {
    async fn send(&self, notification: &Notification) -> Result<(), DeliveryError> {
        let name = &self.0.name;
        let failed = |why| DeliveryError { why: format!("{name}: {why}"), retry_after: None, is_refusal: false };
        let response = self.post(notification).await.map_err(failed)?;
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        if status == StatusCode::GONE {
            // Keep retrying, because the Secret can get a new URL at any time.
            let why = format!("HTTP status {status}; the recipient no longer exists, so replace its URL or remove it");
            return Err(DeliveryError { retry_after: Some(http::MAX_RETRY_AFTER), ..failed(why) });
        }
        // The body may quote the URL.
        Err(DeliveryError {
            retry_after: http::retry_after(response.headers(), None),
            is_refusal: matches!(status.as_u16(), 400 | 413 | 422),
            ..failed(format!("HTTP status {status}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use jiff::fmt::rfc2822::DateTimePrinter;
    use reqwest::header::{HeaderMap, RETRY_AFTER};

    use super::*;
    use serin_io::clock::{Clock as _, SystemClock};

    #[test]
    fn retry_after_can_be_a_date() {
        let wait = |seconds: i64| {
            let date = SystemClock.now() + jiff::SignedDuration::from_secs(seconds);
            let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&date).unwrap();
            http::retry_after(&HeaderMap::from_iter([(RETRY_AFTER, date.parse().unwrap())]), None)
        };
        assert_eq!((wait(-60), wait(7200)), (Some(Duration::ZERO), Some(http::MAX_RETRY_AFTER)));
    }
}
