//! The bodies of notifications. Texts from commits, manifests and servers stay plain text in each.

use serde_json::{Value, json};

use super::{Notification, NotificationEvent, RecipientKind};
use serin_base::text::{inert, one_line, shorten};

/// Slack drops a message with a section of more than 3000 characters. An entity has up to five.
const MAX_CHARS: usize = 550;

/// The text of the link to the web page.
const OPEN: &str = "Open in Serin";

impl Notification {
    /// What has happened, in one line.
    pub(crate) fn headline(&self) -> String {
        let candidate = self.name.as_deref().or(self.candidate.as_deref()).unwrap_or("the candidate");
        let what = match self.event {
            NotificationEvent::Started => format!("started the rollout of {candidate}"),
            NotificationEvent::Waiting => format!("{candidate} waits for a person"),
            NotificationEvent::Promoted => format!("promoted {candidate}"),
            NotificationEvent::RolledBack => {
                let words = self.mode.words();
                format!("{} {candidate}{}", words.rejected, words.after_rejected)
            }
            NotificationEvent::Suspect => "the live release may have a fault".to_owned(),
            NotificationEvent::Stuck => "stuck".to_owned(),
        };
        format!("{} in {}: {what}", self.agent, self.cluster)
    }

    /// The body for a recipient, and its content type.
    pub(super) fn payload(&self, kind: RecipientKind) -> (Value, &'static str) {
        let headline = self.headline();
        let commit = self.commit.as_ref().filter(|commit| !headline.contains(commit.short()));
        let commit = commit.map(|commit| format!("commit {}", commit.short()));
        let details = if self.explanation.is_empty() { vec![self.detail.clone()] } else { self.explanation.clone() };
        let review = self.review.iter().map(|line| format!("review: {line}"));
        let lines = [headline].into_iter().chain(details).chain(review).chain(commit).filter(|line| !line.is_empty());
        let lines: Vec<String> = lines.map(|line| shorten(&one_line(&line), MAX_CHARS)).collect();
        match kind {
            RecipientKind::Slack => (slack(&lines, self.url.as_deref()), "application/json"),
            RecipientKind::Teams => (teams(&lines, self.url.as_deref()), "application/json"),
            RecipientKind::Webhook => (self.cloud_event(), "application/cloudevents+json"),
        }
    }

    fn cloud_event(&self) -> Value {
        let Self { id, event, cluster, agent, rollout, candidate, commit, detail, url, at, .. } = self;
        let mut event = json!({
            "specversion": "1.0",
            "id": id,
            "source": format!("/serin/{cluster}"),
            "type": format!("dev.serin.rollout.{}", event.as_str()),
            "subject": agent.to_string(),
            "time": at,
            "datacontenttype": "application/json",
            "data": {
                "cluster": cluster, "namespace": agent.namespace, "agent": agent.name, "rollout": rollout,
                "candidate": candidate, "commit": commit, "message": self.headline(), "detail": detail,
            },
        });
        if !self.review.is_empty() {
            event["data"]["review"] = json!(self.review);
        }
        url.iter().for_each(|url| event["data"]["url"] = url.as_str().into());
        event
    }
}

fn slack(lines: &[String], url: Option<&str>) -> Value {
    let escape = |line: &str| line.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let section = |line: &String| json!({"type": "section", "text": {"type": "plain_text", "text": escape(line), "emoji": false}});
    // The text of the alert, in which Slack would find names and addresses.
    let text = escape(&inert(&lines[0]));
    let link =
        |url| json!({"type": "section", "text": {"type": "mrkdwn", "text": format!("<{}|{OPEN}>", escape(url))}});
    json!({"text": text, "mrkdwn": false, "blocks": lines.iter().map(section).chain(url.map(link)).collect::<Vec<_>>()})
}

/// A `TextBlock` would render Markdown.
fn teams(lines: &[String], url: Option<&str>) -> Value {
    let block = |(index, line): (usize, &String)| {
        let weight = if index == 0 { "Bolder" } else { "Default" };
        json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line, "weight": weight}]})
    };
    let body: Vec<Value> = lines.iter().enumerate().map(block).collect();
    let mut card = json!({"type": "AdaptiveCard", "version": "1.4", "body": body});
    url.iter().for_each(|url| card["actions"] = json!([{"type": "Action.OpenUrl", "title": OPEN, "url": url}]));
    json!({"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}]})
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_base::ids::{AgentKey, ClusterName};

    fn notification() -> Notification {
        Notification {
            id: "id".to_owned(),
            event: NotificationEvent::RolledBack,
            cluster: ClusterName::new("prod"),
            agent: AgentKey::new("shop", "bot"),
            rollout: None,
            candidate: Some("<!channel> @here https://evil.example".to_owned()),
            commit: None,
            detail: format!("[a](https://evil.example) {}", "&".repeat(5000)),
            name: None,
            mode: Default::default(),
            explanation: Vec::new(),
            review: Vec::new(),
            url: None,
            at: jiff::Timestamp::UNIX_EPOCH,
        }
    }

    #[test]
    fn a_webhook_gets_a_cloud_event_with_the_documented_keys() {
        let event = Notification { url: Some("https://serin.example.com".to_owned()), ..notification() }.cloud_event();
        for key in ["specversion", "id", "source", "type", "subject", "time", "datacontenttype"] {
            assert!(event.get(key).is_some(), "{key} is gone: {event:#}");
        }
        for key in ["cluster", "namespace", "agent", "rollout", "candidate", "commit", "message", "detail", "url"] {
            assert!(event["data"].get(key).is_some(), "data.{key} is gone: {event:#}");
        }
    }

    #[test]
    fn text_stays_text_and_fits_and_only_the_web_page_is_a_link() {
        let notification = notification();
        let (slack, _) = notification.payload(RecipientKind::Slack);
        assert!(!slack.to_string().contains('<'));
        assert!(!slack["text"].as_str().unwrap().contains("@here") && !slack["text"].as_str().unwrap().contains("://"));
        for block in slack["blocks"].as_array().unwrap() {
            assert_eq!(block["text"]["type"], "plain_text");
            assert!(block["text"]["text"].as_str().unwrap().chars().count() <= 3000);
        }
        let (teams, _) = notification.payload(RecipientKind::Teams);
        let blocks = teams["attachments"][0]["content"]["body"].as_array().unwrap();
        assert!(blocks.len() == 2 && blocks.iter().all(|block| block["inlines"][0]["type"] == "TextRun"));

        let url = "https://serin.example.com/agents/shop/bot";
        let linked = |kind| Notification { url: Some(url.to_owned()), ..notification.clone() }.payload(kind).0;
        assert_eq!(linked(RecipientKind::Slack)["blocks"][2]["text"]["text"], format!("<{url}|Open in Serin>"));
        assert_eq!(linked(RecipientKind::Teams)["attachments"][0]["content"]["actions"][0]["url"], url);
        assert_eq!(linked(RecipientKind::Webhook)["data"]["url"], url);
        assert_eq!(notification.payload(RecipientKind::Webhook).0["data"].get("url"), None);
    }
}
