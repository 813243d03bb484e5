//! One webhook delivery: whether it is authentic, and what it reports. Pure functions of its
//! headers and body.
//!
//! The signature covers the raw bytes and is checked before anything is parsed. The time of signing
//! is not checked: a replayed delivery causes at most one fetch, and a wrong clock must not stop
//! webhooks.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::Deserialize;
use sha2::Sha256;

use crate::Revision;
use serin_base::ids::CommitSha;

/// Length of an HMAC-SHA256 in bytes.
const SIGNATURE_BYTES: usize = 32;

/// How many signatures of one header are checked. Standard Webhooks sends several while keys are
/// rotated.
const MAX_SIGNATURES: usize = 8;

/// Headers with the hexadecimal HMAC of the body, some with the prefix `sha256=`. Bitbucket uses
/// `x-hub-signature`. GitHub has an HMAC-SHA1 there, which does not count.
const HEX_HEADERS: [&str; 6] = [
    "x-hub-signature-256",
    "x-hub-signature",
    "x-gitea-signature",
    "x-forgejo-signature",
    "x-signature-256",
    "x-signature",
];

/// Headers with the type of the event.
const EVENT_HEADERS: [&str; 4] = ["x-github-event", "x-gitea-event", "x-forgejo-event", "x-gitlab-event"];

/// The secret that a git host shares with Serin. `Debug` does not print it.
#[derive(Clone, PartialEq, Eq)]
pub struct HookSecret {
    text: Vec<u8>,
    /// The key of Standard Webhooks: the decoded base64 after `whsec_`.
    standard_key: Option<Vec<u8>>,
}

/// Why a secret is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSecret {
    /// Only white space.
    #[error("is empty")]
    Empty,
    /// Anybody can sign with an empty key.
    #[error("has no key after `whsec_`")]
    NoKey,
    /// The key of Standard Webhooks must be base64.
    #[error("has invalid base64 after `whsec_`")]
    InvalidBase64,
}

impl HookSecret {
    /// Reads the contents of a file or an environment variable. Trailing line breaks are ignored.
    ///
    /// # Errors
    /// If the secret is empty, or its key cannot be decoded.
    pub fn new(contents: &[u8]) -> Result<Self, InvalidSecret> {
        let end = contents.iter().rposition(|byte| !matches!(byte, b'\n' | b'\r')).ok_or(InvalidSecret::Empty)?;
        let text = &contents[..=end];
        if text.trim_ascii().is_empty() {
            return Err(InvalidSecret::Empty);
        }
        let standard_key = match text.strip_prefix(b"whsec_") {
            None => None,
            Some(key) if key.trim_ascii().is_empty() => return Err(InvalidSecret::NoKey),
            Some(key) => Some(BASE64.decode(key).map_err(|_| InvalidSecret::InvalidBase64)?),
        };
        Ok(Self { text: text.to_vec(), standard_key })
    }
}

impl fmt::Debug for HookSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HookSecret(***)")
    }
}

/// What an authentic delivery reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HookEvent {
    /// A test delivery.
    Ping,
    /// A branch or tag was pushed.
    Push {
        /// `refs/heads/<branch>` or `refs/tags/<tag>`.
        reference: String,
        /// The new commit, if the delivery has it.
        after: Option<CommitSha>,
    },
    /// Any other event, or a body that cannot be parsed.
    Other,
}

/// What to do after an authentic delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookAction {
    /// Answer the test delivery.
    Pong,
    /// Fetch the source.
    Fetch,
    /// Nothing: the source does not follow the pushed branch or tag.
    NotFollowed,
    /// Nothing: the source is already at the pushed commit.
    Known,
}

/// What the headers of a delivery offer as proof.
enum Proof {
    /// The secret itself.
    Token,
    /// Signatures, to be checked against the body.
    Signatures {
        /// Of the body.
        plain: Vec<[u8; SIGNATURE_BYTES]>,
        /// Of `prefix` and the body (Standard Webhooks).
        standard: Vec<[u8; SIGNATURE_BYTES]>,
        prefix: Vec<u8>,
    },
}

/// Whether the headers (names in lower case) offer any proof. If not, the body does not need to be
/// read.
pub fn has_proof(headers: &[(&str, &[u8])], secret: &HookSecret) -> bool {
    Proof::of(headers, secret).is_some()
}

/// Reads a delivery from its headers (names in lower case) and body. `None`: it is not authentic.
/// There is no reason beside it, because the answer must not help to guess the secret.
pub fn read_hook(headers: &[(&str, &[u8])], body: &[u8], secret: &HookSecret) -> Option<HookEvent> {
    Proof::of(headers, secret)?.is_valid(body, secret).then(|| read_event(headers, body))
}

/// Decides what to do for a source with the `tracked` revision. `is_current` tells whether the
/// source is at a commit.
pub fn decide(event: &HookEvent, tracked: &Revision, is_current: impl FnOnce(&CommitSha) -> bool) -> HookAction {
    let (reference, after) = match event {
        HookEvent::Ping => return HookAction::Pong,
        HookEvent::Other => return HookAction::Fetch,
        HookEvent::Push { reference, after } => (reference, after),
    };
    let is_tracked = match tracked {
        Revision::Branch(branch) => reference.strip_prefix("refs/heads/") == Some(branch.as_str()),
        Revision::Tag(tag) => reference.strip_prefix("refs/tags/") == Some(tag.as_str()),
        // Any push may contain the commit.
        Revision::Commit(_) => true,
    };
    match after {
        _ if !is_tracked => HookAction::NotFollowed,
        // For an annotated tag, `after` is the id of the tag object, so the source is fetched.
        Some(after) if is_current(after) => HookAction::Known,
        _ => HookAction::Fetch,
    }
}

impl Proof {
    fn of(headers: &[(&str, &[u8])], secret: &HookSecret) -> Option<Self> {
        if header(headers, "x-gitlab-token").is_some_and(|token| is_same(token, &secret.text)) {
            return Some(Self::Token);
        }
        let plain: Vec<_> = HEX_HEADERS.iter().filter_map(|name| parse_hex(header(headers, name)?)).collect();
        let (mut standard, mut prefix) = (Vec::new(), Vec::new());
        if let (Some(id), Some(time), Some(signatures)) =
            (header(headers, "webhook-id"), header(headers, "webhook-timestamp"), header(headers, "webhook-signature"))
        {
            let signatures = signatures.split(|byte| *byte == b' ').take(MAX_SIGNATURES);
            standard = signatures.filter_map(parse_standard).collect();
            prefix = [id, b".", time, b"."].concat();
        }
        let is_empty = plain.is_empty() && standard.is_empty();
        (!is_empty).then_some(Self::Signatures { plain, standard, prefix })
    }

    fn is_valid(&self, body: &[u8], secret: &HookSecret) -> bool {
        let Self::Signatures { plain, standard, prefix } = self else { return true };
        let has_signed = |signatures: &[[u8; SIGNATURE_BYTES]], key: &[u8], parts: &[&[u8]]| {
            !signatures.is_empty() && {
                let mac = mac(key, parts);
                signatures.iter().any(|signature| mac.clone().verify_slice(signature).is_ok())
            }
        };
        let standard_key = secret.standard_key.as_ref().unwrap_or(&secret.text);
        has_signed(plain, &secret.text, &[body]) || has_signed(standard, standard_key, &[prefix, body])
    }
}

/// The fields that GitHub, Gitea, Forgejo and GitLab send with a push.
#[derive(Deserialize)]
struct Payload {
    #[serde(rename = "ref")]
    reference: String,
    after: Option<String>,
}

fn read_event(headers: &[(&str, &[u8])], body: &[u8]) -> HookEvent {
    let event = EVENT_HEADERS.iter().find_map(|name| header(headers, name)).unwrap_or_default();
    if event.eq_ignore_ascii_case(b"ping") {
        return HookEvent::Ping;
    }
    match serde_json::from_slice(body) {
        Ok(Payload { reference, after })
            if reference.starts_with("refs/heads/") || reference.starts_with("refs/tags/") =>
        {
            let is_commit = |text: &String| text.len() == 40 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
            let after = after.filter(is_commit).map(|text| CommitSha::new(text.to_ascii_lowercase()));
            HookEvent::Push { reference, after }
        }
        _ => HookEvent::Other,
    }
}

fn header<'a>(headers: &[(&str, &'a [u8])], name: &str) -> Option<&'a [u8]> {
    headers.iter().find(|(other, _)| *other == name).map(|(_, value)| *value)
}

fn mac(key: &[u8], parts: &[&[u8]]) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("an HMAC takes a key of any length");
    parts.iter().for_each(|part| mac.update(part));
    mac
}

/// Compares in constant time.
fn is_same(given: &[u8], secret: &[u8]) -> bool {
    let key = b"the comparison of tokens";
    mac(key, &[given]).verify(&mac(key, &[secret]).finalize().into_bytes()).is_ok()
}

fn parse_hex(text: &[u8]) -> Option<[u8; SIGNATURE_BYTES]> {
    let text = text.strip_prefix(b"sha256=").unwrap_or(text);
    let digit = |byte: u8| char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
    let bytes: Option<Vec<u8>> = text
        .chunks(2)
        .map(|pair| Some(digit(pair[0])? << 4 | digit(*pair.get(1)?)?))
        .take(SIGNATURE_BYTES + 1)
        .collect();
    bytes?.try_into().ok()
}

fn parse_standard(text: &[u8]) -> Option<[u8; SIGNATURE_BYTES]> {
    let text = text.strip_prefix(b"v1,").filter(|text| text.len() < 2 * SIGNATURE_BYTES)?;
    BASE64.decode(text).ok()?.try_into().ok()
}
