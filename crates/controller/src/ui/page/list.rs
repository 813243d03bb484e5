//! The page with all agents.

use std::sync::Arc;

use askama::Template;

use crate::ui::page::links::{TextPiece, agent_path, message_pieces};
use crate::ui::page::query::{FILTERS, StatusFilter};
use crate::ui::page::timeline::step_look;
use crate::ui::page::{AgentOverview, ListQuery, ListedAgent, PageFrame, Paging, StateBadge};
use crate::ui::page::{ready_pods, repeats};

/// A longer menu is of no use. The search finds namespaces too.
const MAX_NAMESPACES: usize = 300;

/// One page of the agents.
#[derive(Template)]
#[template(path = "list.html")]
pub(crate) struct ListPage<'a> {
    frame: &'a PageFrame,
    query: &'a ListQuery,
    tiles: Vec<Tile>,
    namespaces: Vec<&'a str>,
    agents: &'a [&'a Arc<ListedAgent>],
    paging: Paging,
}

/// A filter, with the number of agents that it shows.
struct Tile {
    badge: StateBadge,
    count: usize,
    url: String,
    is_chosen: bool,
}

impl<'a> ListPage<'a> {
    pub(crate) fn new(
        frame: &'a PageFrame,
        all: &'a AgentOverview,
        query: &'a ListQuery,
        agents: &'a [&'a Arc<ListedAgent>],
        paging: Paging,
    ) -> Self {
        let found = query.found(all);
        let tile = |status: Option<(&'static str, StatusFilter)>| Tile {
            badge: match status {
                None => StateBadge { look: "all", label: "All" },
                Some((_, StatusFilter::NeedsPerson)) => StateBadge { look: "person", label: "Need a person" },
                Some((_, StatusFilter::Rejected)) => StateBadge::REJECTED,
                Some((_, StatusFilter::Is(health))) => StateBadge::of_health(health),
            },
            count: status.map_or(found.len(), |(_, filter)| found.iter().filter(|agent| filter.has(agent)).count()),
            url: ListQuery { status, skipped: 0, ..query.clone() }.to_url(),
            is_chosen: status == query.status,
        };
        let mut namespaces: Vec<&str> = all.by_name.keys().map(|agent| agent.namespace.as_str()).collect();
        namespaces.dedup();
        if namespaces.len() > MAX_NAMESPACES {
            namespaces.retain(|namespace| *namespace == query.namespace);
        }
        let tiles = [None].into_iter().chain(FILTERS.map(Some)).map(tile).collect();
        Self { frame, query, tiles, namespaces, agents, paging }
    }
}
