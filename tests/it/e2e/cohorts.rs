//! The test of cohorts, which each real proxy has to pass.

use std::collections::BTreeMap;
use std::sync::Mutex;

use serin_test_support::mesh::client::{Answer, MeshClient};
use serin_test_support::objects::Objects;

/// The part of a rollout that asks for cohorts and a preview, below `trafficRouting`.
pub(crate) const HEADERS: &str = "
      previewHeader: { name: X-Preview, value: team }
    stickySession: { hashOn: X-User-Id, pinVersion: true }";

/// The users of one rollout, and who of them has had the candidate.
pub(crate) struct Users<'a> {
    site: &'a Objects,
    client: MeshClient,
    /// UUIDs, hashes in upper case, and decimal ids: 2080 together. Each ending is equally frequent.
    kinds: [Vec<String>; 3],
    had_candidate: Mutex<BTreeMap<String, bool>>,
}

/// Also checks the status and the header with the variant.
fn is_from_candidate(answer: &Answer) -> bool {
    let is_candidate = answer.pod().starts_with("canary ");
    assert_eq!(answer.status, 200, "{answer:?}");
    assert_eq!(answer.received("x-omnia-variant").as_deref() == Some("candidate"), is_candidate, "{answer:?}");
    is_candidate
}

fn percent(answers: &[Answer]) -> f64 {
    answers.iter().filter(|answer| is_from_candidate(answer)).count() as f64 * 100.0 / answers.len() as f64
}

impl<'a> Users<'a> {
    pub(crate) fn new(site: &'a Objects, client: MeshClient) -> Self {
        let kinds = [
            (0..768).map(|id| format!("0b5c9a1e-77d2-4c3f-9e10-{id:012x}")).collect(),
            (0..512).map(|id| format!("{:032X}", 0x00C0_FFEE_0000_u64 + id)).collect(),
            (41_000..41_800).map(|id| id.to_string()).collect(),
        ];
        Self { site, client, kinds, had_candidate: Mutex::default() }
    }

    /// Waits until each kind of id has `weight`. In no round may a user go back to stable.
    pub(crate) async fn until_weight(&self, weight: f64) {
        let has_weight = || async {
            let mut is_reached = true;
            for ids in &self.kinds {
                let answers = self.client.send_each("x-user-id", ids).await;
                for (id, answer) in ids.iter().zip(&answers) {
                    let had_it = self.had_candidate.lock().unwrap().insert(id.clone(), is_from_candidate(answer));
                    assert!(had_it != Some(true) || is_from_candidate(answer), "{id} went back at {weight} %");
                }
                is_reached &= (percent(&answers) - weight).abs() < 0.5;
            }
            is_reached
        };
        self.site.until(&format!("{weight} % of the users have the candidate"), has_weight).await;
        let others = Vec::from_iter((0..16).map(|id| format!("user{id}@example.org")));
        assert!(percent(&self.client.send_each("x-user-id", &others).await) == 0.0);

        // Five standard deviations, because Envoy chooses at random.
        let (share, tolerance) = (self.share(&[], 2000).await, 5.0 * (weight * (100.0 - weight) / 2000.0).sqrt());
        assert!(share > 0.0 && (share - weight).abs() < tolerance, "{share} % without the header, at {weight} %");
    }

    /// Waits until only the preview header leads to the candidate, whoever sends it.
    pub(crate) async fn until_preview(&self) {
        let preview = [("x-preview", "team"), ("x-user-id", "ann@example.org")];
        self.site.until("the preview works", || async { self.share(&preview, 16).await > 99.0 }).await;
        assert!(self.share(&[("x-preview", "teams")], 200).await == 0.0);
    }

    /// Waits until the preview has ended. By then, nobody has the candidate.
    pub(crate) async fn until_rolled_back(&self) {
        let has_ended = || async { self.share(&[("x-preview", "team")], 16).await == 0.0 };
        self.site.until("the preview ends", has_ended).await;
        assert!(percent(&self.client.send_each("x-user-id", &self.kinds.concat()).await) == 0.0);
    }

    /// The candidate's share of requests with these headers.
    async fn share(&self, headers: &[(&str, &str)], count: usize) -> f64 {
        let headers = headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        percent(&self.client.send("/", &headers, count).await)
    }
}

/// Waits for the pause without an end that follows `last`, and returns the value that resumes it.
pub(crate) async fn next_pause(site: &Objects, last: &str) -> String {
    site.eventually("the next pause", || async { Some(site.until_resumable().await).filter(|it| it != last) }).await
}
