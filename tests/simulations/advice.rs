//! Each command that `serin status` suggests works in that state, in all scenarios.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};

use jiff::{SignedDuration, Timestamp};
use rayon::prelude::*;
use regex::Regex;

use serin::cli::commit::AgentInGit;
use serin::cli::common::rollout_row::view_of;
use serin::cli::status::page::render_page;
use serin::cli::test::timeline;
use serin::cli::{abort, promote, resume, retry};
use serin_api::version::content::VersionContent;
use serin_base::ids::AgentKey;
use serin_base::object::{Object, ObjectKey};
use serin_controller::simulation::Simulation;
use serin_engine::state::recorded::RolloutState;
use serin_io::clock::Clock as _;
use serin_report::view::AgentView;

#[derive(Default)]
pub(crate) struct Suggestions {
    /// How much longer than [`STATUS_DELAY`] faults can delay a status.
    pub fault_delay: SignedDuration,
    /// The manifests of the agent, newest first.
    manifests: Vec<Object>,
    pub working: BTreeSet<String>,
    /// The errors in the last state, each with its beginning and its page.
    failing: BTreeMap<String, (Timestamp, String)>,
    /// Those that have outlasted [`STATUS_DELAY`].
    pub lasting: BTreeMap<String, String>,
}

/// For this long, the message of an agent can be about its previous state.
const STATUS_DELAY: SignedDuration = SignedDuration::from_secs(3);

static COMMANDS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"serin (abort|promote|resume|retry)(?: \w\S*/[\w-]+)?( --accept| --after-tests)?").unwrap()
});

/// What `serin status AGENT` prints before its tables.
pub(crate) fn first_lines(view: &AgentView, now: Timestamp) -> String {
    render_page(view, now).split("\n\n").next().unwrap().to_owned()
}

impl Suggestions {
    /// Tries the commands of `serin status`, and those in the text of `other` presentations.
    pub(crate) fn try_all(&mut self, simulation: &Simulation, key: &AgentKey, other: &str) {
        let now = simulation.clock.now();
        let before = std::mem::take(&mut self.failing);
        let lasting =
            before.iter().filter(|(_, (since, _))| now.duration_since(*since) > STATUS_DELAY + self.fault_delay);
        self.lasting.extend(lasting.map(|(error, (_, page))| (error.clone(), page.clone())));

        let Some(loaded) = simulation.controller.sources.iter().find_map(|source| source.loaded()) else { return };
        let Some(manifest) = loaded.manifest(key).map(Arc::unwrap_or_clone) else { return };
        if self.manifests.first() != Some(&manifest) {
            self.manifests.insert(0, manifest.clone());
        }
        let Some(mut view) = view_of(&simulation.cluster, key, now) else { return };
        // Until Serin has fetched a commit, its status is about the commit before.
        if simulation.repository.tip(&simulation.branch).as_ref() != Some(&loaded.commit) {
            return;
        }
        let page = render_page(&view, now) + other;
        // A command reads the pods of stable from git's history, which this test lacks.
        let live = simulation.cluster.live(&ObjectKey::agent(key)).unwrap();
        let recorded = simulation.cluster.live(&ObjectKey::agent_rollout(key));
        view.status.state = Some(Box::new(RolloutState::read(&live, recorded.as_deref()).unwrap()));
        let agent = AgentInGit {
            key: key.clone(),
            content: VersionContent::of(&manifest),
            manifest,
            has_invalid_candidate: false,
            earlier: self.manifests[1..].to_vec(),
            status: Ok(view.status),
            freeze: None,
            last_change: None,
            has_unrecorded_commit: false,
            revert: None,
        };
        for found in COMMANDS.captures_iter(&page) {
            let command = format!("{}{}", &found[1], found.get(2).map_or("", |flag| flag.as_str()));
            let planned = match command.as_str() {
                "abort" => abort::plan(&agent),
                "promote" => promote::plan(&agent),
                "promote --after-tests" => promote::plan_after_tests(&agent),
                "resume" => resume::plan(&agent),
                "retry" => retry::plan(&agent),
                _ => retry::plan_acceptance(&agent, "intended"),
            };
            if let Err(failure) = planned {
                let error = format!("serin {command}: {}", failure.text());
                let since = before.get(&error).map_or(now, |(since, _)| *since);
                self.failing.insert(error, (since, page.clone()));
            } else {
                self.working.insert(command);
            }
        }
    }
}

/// The commands that have worked in a scenario, and the errors of the others.
fn suggestions_in(file: &Path) -> (BTreeSet<String>, Vec<String>) {
    let seen = Rc::new(RefCell::new(Suggestions::default()));
    let shared = Rc::clone(&seen);
    let observer = move |simulation: &Simulation, key: &AgentKey| shared.borrow_mut().try_all(simulation, key, "");
    timeline(file, &fs::read_to_string(file).unwrap(), Some(Box::new(observer))).unwrap();
    let Suggestions { working, failing, mut lasting, .. } = seen.take();
    lasting.extend(failing.into_iter().map(|(error, (_, page))| (error, page)));
    (working, lasting.iter().map(|(error, page)| format!("{}: {error}\n{page}\n", file.display())).collect())
}

#[test]
#[ignore = "slow"]
fn each_suggested_command_works_in_the_state_that_suggests_it() {
    let files = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios")).unwrap();
    let mut files = Vec::from_iter(files.map(|file| file.unwrap().path()));
    // A build needs helm or kustomize, and changes no advice.
    files.retain(|file| {
        file.extension().is_some_and(|it| it == "yaml") && !fs::read_to_string(file).unwrap().contains("\nbuild:")
    });
    let (working, failing): (Vec<_>, Vec<_>) = files.par_iter().map(|file| suggestions_in(file)).unzip();
    assert!(failing.concat().is_empty(), "{}", failing.concat().join("\n"));
    let working = BTreeSet::from_iter(working.into_iter().flatten());
    assert!(
        ["abort", "promote", "resume", "retry", "retry --accept"].iter().all(|it| working.contains(*it)),
        "{working:?}"
    );
}
