//! What makes a delivery authentic, and what it then says.

use base64::Engine as _;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

use crate::Revision;
use crate::host::hook::*;
use serin_base::ids::{BranchName, CommitSha};

fn secret() -> HookSecret {
    HookSecret::new(b"It's a Secret to Everybody\n").unwrap()
}

fn mac(key: &[u8], text: &[u8]) -> Vec<u8> {
    Hmac::<Sha256>::new_from_slice(key).unwrap().chain_update(text).finalize().into_bytes().to_vec()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn signed(body: &[u8]) -> String {
    hex(&mac(b"It's a Secret to Everybody", body))
}

fn read(headers: &[(&str, &str)], body: &str) -> Option<HookEvent> {
    let headers: Vec<(&str, &[u8])> = headers.iter().map(|(name, value)| (*name, value.as_bytes())).collect();
    read_hook(&headers, body.as_bytes(), &secret())
}

#[test]
fn the_example_of_github_is_authentic() {
    // From GitHub's documentation of webhooks.
    let signature = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
    assert_eq!(read(&[("x-hub-signature-256", signature)], "Hello, World!"), Some(HookEvent::Other));
    assert_eq!(read(&[("x-hub-signature-256", signature)], "Hello, World?"), None);
}

#[test]
fn each_host_is_believed_in_its_own_way() {
    let body = "{}";
    let bare = signed(body.as_bytes());
    let prefixed = format!("sha256={bare}");
    for (name, value) in [
        ("x-hub-signature-256", prefixed.as_str()),
        ("x-hub-signature", &prefixed),
        ("x-gitea-signature", &bare),
        ("x-forgejo-signature", &bare),
        ("x-signature-256", &prefixed),
        ("x-signature", &prefixed),
        ("x-signature", &bare.to_uppercase()),
        ("x-gitlab-token", "It's a Secret to Everybody"),
    ] {
        assert_eq!(read(&[(name, value)], body), Some(HookEvent::Other), "{name}");
    }
}

#[test]
fn standard_webhooks_are_signed_over_id_time_and_body() {
    let key = [7_u8; 24];
    let base64 = base64::engine::general_purpose::STANDARD;
    let secret = HookSecret::new(format!("whsec_{}\n", base64.encode(key)).as_bytes()).unwrap();
    let signature = format!("v1,{}", base64.encode(mac(&key, b"id.1700000000.{}")));
    let read = |id: &str, signature: &str, body: &[u8]| {
        let headers: [(&str, &[u8]); 3] = [
            ("webhook-id", id.as_bytes()),
            ("webhook-timestamp", b"1700000000"),
            ("webhook-signature", signature.as_bytes()),
        ];
        read_hook(&headers, body, &secret)
    };
    assert_eq!(read("id", &signature, b"{}"), Some(HookEvent::Other));
    // While keys are rotated there are several.
    let other = format!("v1,{} v1a,x {signature}", base64.encode([0_u8; 32]));
    assert_eq!(read("id", &other, b"{}"), Some(HookEvent::Other));
    assert_eq!(read("other", &signature, b"{}"), None);
    assert_eq!(read("id", &signature, b"[]"), None);
    assert_eq!(read("id", signature.strip_prefix("v1,").unwrap(), b"{}"), None);
    let headers: [(&str, &[u8]); 1] = [("webhook-signature", signature.as_bytes())];
    assert_eq!(read_hook(&headers, b"{}", &secret), None);
}

#[test]
fn nothing_else_is_authentic() {
    let body = "{}";
    let good = signed(body.as_bytes());
    let other = hex(&mac(b"another secret", body.as_bytes()));
    for headers in [
        &[][..],
        &[("x-hub-signature-256", "")],
        &[("x-hub-signature-256", "sha256=")],
        &[("x-hub-signature-256", &other)],
        &[("x-hub-signature-256", &good[1..])],
        &[("x-hub-signature-256", &format!("{good}0"))],
        &[("x-hub-signature-256", &format!("{good}00"))],
        &[("x-hub-signature-256", &format!("sha1={good}"))],
        &[("x-hub-signature-256", &"é".repeat(32))],
        // SHA-1 is not enough, whoever sends it.
        &[("x-hub-signature", &format!("sha1={}", &good[..40]))],
        &[("x-gitlab-token", "")],
        &[("x-gitlab-token", "It's a Secret to Everybod")],
        &[("x-gitlab-token", "It's a Secret to Everybody\n")],
        &[("x-gitlab-token", &good)],
        &[("authorization", "It's a Secret to Everybody")],
    ] {
        assert_eq!(read(headers, body), None, "{headers:?}");
    }
}

#[test]
fn the_body_is_only_needed_if_the_headers_offer_a_proof() {
    let has_proof = |name: &str, value: &[u8]| has_proof(&[(name, value)], &secret());
    assert!(!has_proof("host", b"x"));
    assert!(!has_proof("x-gitlab-token", b"wrong"));
    assert!(!has_proof("x-hub-signature-256", b"sha256=short"));
    assert!(has_proof("x-gitlab-token", b"It's a Secret to Everybody"));
    assert!(has_proof("x-gitea-signature", "0".repeat(64).as_bytes()));
}

#[test]
fn a_secret_is_not_empty_and_not_printed() {
    for nothing in ["", "\r\n\n", " ", "\t \r\n"] {
        assert_eq!(HookSecret::new(nothing.as_bytes()), Err(InvalidSecret::Empty), "{nothing:?}");
    }
    assert_eq!(HookSecret::new(b" a \r\n"), HookSecret::new(b" a "));
    assert_eq!(format!("{:?}", secret()), "HookSecret(***)");
}

#[test]
fn nobody_signs_with_the_empty_key_of_a_standard_webhook() {
    for (text, why) in [
        ("whsec_", InvalidSecret::NoKey),
        ("whsec_\n", InvalidSecret::NoKey),
        ("whsec_ ", InvalidSecret::NoKey),
        ("whsec_====", InvalidSecret::InvalidBase64),
        ("whsec_not base64", InvalidSecret::InvalidBase64),
    ] {
        assert_eq!(HookSecret::new(text.as_bytes()), Err(why), "{text:?}");
    }
}

fn authentic(headers: &[(&str, &str)], body: &str) -> HookEvent {
    let signature = signed(body.as_bytes());
    read(&[headers, &[("x-hub-signature-256", &signature)]].concat(), body).unwrap()
}

#[test]
fn a_delivery_reports_the_pushed_reference_and_commit() {
    let sha = "AB".repeat(20);
    let after = Some(CommitSha::new("ab".repeat(20)));
    let push = |reference: &str, after| HookEvent::Push { reference: reference.into(), after };
    for (body, expected) in [
        (format!(r#"{{"ref": "refs/heads/main", "after": "{sha}"}}"#), push("refs/heads/main", after)),
        (r#"{"ref": "refs/heads/main"}"#.into(), push("refs/heads/main", None)),
        (r#"{"ref": "refs/heads/main", "after": "x"}"#.into(), push("refs/heads/main", None)),
        (r#"{"ref": "refs/tags/v1", "after": null}"#.into(), push("refs/tags/v1", None)),
        // Not a push, or not readable: still a reason to fetch.
        (r#"{"ref": "main", "ref_type": "branch"}"#.into(), HookEvent::Other),
        (r#"{"ref": 1}"#.into(), HookEvent::Other),
        ("payload=%7B%7D".into(), HookEvent::Other),
        (String::new(), HookEvent::Other),
        ("[".repeat(100_000), HookEvent::Other),
    ] {
        assert_eq!(authentic(&[("x-github-event", "push")], &body), expected, "{body:.40}");
    }
    assert_eq!(authentic(&[("x-github-event", "ping")], r#"{"zen": "x"}"#), HookEvent::Ping);
}

#[test]
fn only_a_new_commit_of_the_tracked_branch_or_tag_is_fetched() {
    let main = Revision::Branch(BranchName::new("main"));
    let tag = Revision::Tag("main".into());
    let commit = Revision::Commit(CommitSha::new("ab".repeat(20)));
    let push = |reference: &str, after: &str| HookEvent::Push {
        reference: reference.into(),
        after: Some(CommitSha::new(after)),
    };
    let is_at_1 = |commit: &CommitSha| commit.as_str() == "1";
    for (event, tracked, action) in [
        (HookEvent::Ping, &main, HookAction::Pong),
        (HookEvent::Other, &main, HookAction::Fetch),
        (push("refs/heads/main", "2"), &main, HookAction::Fetch),
        (push("refs/heads/main", "1"), &main, HookAction::Known),
        (HookEvent::Push { reference: "refs/heads/main".into(), after: None }, &main, HookAction::Fetch),
        (push("refs/heads/serin/status/prod", "2"), &main, HookAction::NotFollowed),
        (push("refs/heads/main2", "1"), &main, HookAction::NotFollowed),
        (push("refs/tags/main", "2"), &main, HookAction::NotFollowed),
        (push("refs/tags/main", "2"), &tag, HookAction::Fetch),
        (push("refs/heads/main", "2"), &tag, HookAction::NotFollowed),
        (push("refs/heads/any", "2"), &commit, HookAction::Fetch),
        (push("refs/heads/any", "1"), &commit, HookAction::Known),
    ] {
        assert_eq!(decide(&event, tracked, is_at_1), action, "{event:?} for {tracked:?}");
    }
}
