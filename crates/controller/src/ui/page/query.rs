//! The search, the filters and the page of a list. They are in its URL.

use std::sync::Arc;

use url::form_urlencoded::{Serializer, parse};

use crate::ui::page::{AgentOverview, ListedAgent};
use serin_report::AgentHealth;

const AGENTS_PER_PAGE: usize = 100;

/// The values of `status`, in the order of their tiles.
pub(super) const FILTERS: [(&str, StatusFilter); 7] = [
    ("person", StatusFilter::NeedsPerson),
    ("rejected", StatusFilter::Rejected),
    ("invalid", StatusFilter::Is(AgentHealth::Invalid)),
    ("degraded", StatusFilter::Is(AgentHealth::Degraded)),
    ("paused", StatusFilter::Is(AgentHealth::Paused)),
    ("progressing", StatusFilter::Is(AgentHealth::Progressing)),
    ("healthy", StatusFilter::Is(AgentHealth::Healthy)),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StatusFilter {
    NeedsPerson,
    /// Its last release was rejected.
    Rejected,
    Is(AgentHealth),
}

impl StatusFilter {
    pub(super) fn has(self, agent: &ListedAgent) -> bool {
        match self {
            Self::NeedsPerson => agent.outlook.needs_person,
            Self::Rejected => agent.view.status.current_rejection().is_some(),
            Self::Is(health) => agent.view.health == health,
        }
    }
}

/// The query of a URL. An empty text selects all.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListQuery {
    pub(super) search: String,
    pub(super) namespace: String,
    pub(super) status: Option<(&'static str, StatusFilter)>,
    /// How many pages come before.
    pub(super) skipped: usize,
}

/// Where a page is in its list.
pub(crate) struct Paging {
    /// The numbers of its first and its last item, from 1.
    pub(super) first: usize,
    pub(super) last: usize,
    pub(super) total: usize,
    /// The queries of its neighbours.
    pub(super) previous: Option<String>,
    pub(crate) next: Option<String>,
}

impl Paging {
    pub(crate) fn is_first(&self) -> bool {
        self.previous.is_none()
    }
}

impl ListQuery {
    /// Unknown parameters are ignored: chats and login proxies add their own.
    ///
    /// # Errors
    /// What is wrong with a value.
    pub(crate) fn parse(query: &str) -> Result<Self, String> {
        let mut parsed = Self::default();
        for (name, value) in parse(query.as_bytes()).filter(|(_, value)| !value.is_empty()) {
            let invalid = |rule: &str| format!("Invalid value {value:?} for {name}: must be {rule}.");
            match name.as_ref() {
                "q" => parsed.search = value.into_owned(),
                "namespace" => parsed.namespace = value.into_owned(),
                "status" => {
                    let found = FILTERS.into_iter().find(|(word, _)| word.eq_ignore_ascii_case(&value));
                    let words = || format!("one of {}", FILTERS.map(|(word, _)| word).join(", "));
                    parsed.status = Some(found.ok_or_else(|| invalid(&words()))?);
                }
                "page" => {
                    let skipped = value.parse::<usize>().ok().and_then(|page| page.checked_sub(1));
                    parsed.skipped = skipped.ok_or_else(|| invalid("an integer from 1"))?;
                }
                _ => {}
            }
        }
        Ok(parsed)
    }

    /// The query, with its question mark.
    pub(super) fn to_url(&self) -> String {
        let page = if self.skipped == 0 { String::new() } else { self.skipped.saturating_add(1).to_string() };
        let status = self.status.map_or("", |(word, _)| word);
        let all = [("q", self.search.as_str()), ("namespace", &self.namespace), ("status", status), ("page", &page)];
        let given = all.into_iter().filter(|(_, value)| !value.is_empty());
        Serializer::for_suffix("?".to_owned(), 1).extend_pairs(given).finish()
    }

    /// The agents of the namespace that have each word of the search, whatever their status.
    pub(super) fn found<'a>(&self, all: &'a AgentOverview) -> Vec<&'a Arc<ListedAgent>> {
        let search = self.search.to_lowercase();
        let has_words = |agent: &ListedAgent| {
            let status = &agent.view.status;
            let labels = status.labels.iter().map(|(name, value)| format!("{name}={value}"));
            let versions = status.stable_version.iter().chain(status.rollout.iter().map(|it| &it.candidate_version));
            let texts = [status.agent.to_string(), status.message.clone()].into_iter().chain(versions.cloned());
            let commits = status.releases().iter().flat_map(|release| {
                let hashes = release.commits.iter().chain(&release.revision).map(ToString::to_string);
                hashes.chain(release.commit.iter().map(|commit| format!("{} {}", commit.hash, commit.subject)))
            });
            let text = texts.chain(labels).chain(commits).collect::<Vec<_>>().join(" ").to_lowercase();
            search.split_whitespace().all(|word| text.contains(word))
        };
        let is_in_namespace = |agent: &ListedAgent| agent.view.status.agent.namespace == self.namespace;
        let in_namespace = all.by_urgency.iter().filter(|agent| self.namespace.is_empty() || is_in_namespace(agent));
        in_namespace.filter(|agent| search.is_empty() || has_words(agent)).collect()
    }

    /// The agents on the page.
    pub(crate) fn select<'a>(&self, all: &'a AgentOverview) -> (Vec<&'a Arc<ListedAgent>>, Paging) {
        let mut found = self.found(all);
        found.retain(|agent| self.status.is_none_or(|(_, filter)| filter.has(agent)));
        self.page_of(found, AGENTS_PER_PAGE)
    }

    /// The items on the page, if each page has `size`.
    pub(crate) fn page_of<T>(&self, all: Vec<T>, size: usize) -> (Vec<T>, Paging) {
        let (total, before) = (all.len(), self.skipped.saturating_mul(size).min(all.len()));
        let items: Vec<T> = all.into_iter().skip(before).take(size).collect();
        let (url, last) = (|skipped| Self { skipped, ..self.clone() }.to_url(), before + items.len());
        // The list may have become shorter than this page.
        let previous = self.skipped.checked_sub(1).map(|page| url(page.min(total.saturating_sub(1) / size)));
        (
            items,
            Paging { first: before + 1, last, total, previous, next: (last < total).then(|| url(self.skipped + 1)) },
        )
    }
}
