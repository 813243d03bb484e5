//! A search in both modes, with shared files and refused manifests. At each step, all presentations
//! of the verdict agree, exit code 0 is true, and each suggested command works.

use askama::Template as _;

use super::super::app::{APP, AppTest, SHARED};
use super::super::wording::view;
use super::*;
use crate::advice::{Suggestions, first_lines};
use crate::wait::{wait_in_cluster, wait_in_git};
use serin::cli::exit::ExitStatus;
use serin::cli::wait::exit_status;
use serin_controller::ui::page::{AgentDetails, AgentPage, PageFrame};
use serin_engine::status::verdict::{VerdictCause, VerdictState};
use serin_report::release_result::recent_commits;
use serin_report::wait::ChangeResult;

/// How many of the last commits get a wait at each step.
const AWAITED: usize = 3;

#[test]
#[ignore = "slow"]
fn all_presentations_agree_and_exit_code_0_means_that_the_commit_went_live() {
    let mut seen = BTreeSet::new();
    for seed in seeds(8) {
        let mut random = SeededRandom::new(seed);
        let mut search = VerdictSearch::new(seed);
        if let Err(error) = search.with_faults(&mut random).and_then(|()| search.recover()) {
            let status = search.with(|app| first_lines(&view(&app.test), app.test.clock.now()));
            panic!("{}\n{error}\n{status}\nrun it again with SEED={seed}", search.trial.trace.join("\n"));
        }
        seen.extend(search.causes);
    }
    let needed = [VerdictCause::Stable, VerdictCause::Rejected, VerdictCause::ManifestRefused];
    assert!(seeds(8).count() < 8 || needed.iter().all(|cause| seen.contains(cause)), "{seen:?}");
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SearchTool {
    ArgoCd,
    /// A pipeline that names each commit in the annotation.
    Pipeline,
}

pub(super) struct VerdictSearch {
    pub(super) trial: Trial,
    app: AppTest,
    tool: SearchTool,
    manifest: String,
    /// The commits that the tool has deployed.
    deployed: Vec<CommitSha>,
    /// The images that have had ready pods for all users.
    served: BTreeSet<String>,
    suggestions: Suggestions,
    /// The tip of the status branch at the last wait for it.
    status_tip: Option<CommitSha>,
    causes: BTreeSet<VerdictCause>,
}

pub(super) fn agent() -> AgentKey {
    AgentKey::new("prod", "agent")
}

/// The image of the agent's own workload.
pub(super) fn image_in(manifests: &str) -> &str {
    manifests.split_once(" # by hand").unwrap().0.rsplit(' ').next().unwrap()
}

impl VerdictSearch {
    pub(super) fn new(seed: u64) -> Self {
        let mut app = if seed.is_multiple_of(2) { AppTest::followed() } else { AppTest::in_place("Deployment") };
        let tool = if seed % 8 < 6 { SearchTool::ArgoCd } else { SearchTool::Pipeline };
        match tool {
            SearchTool::ArgoCd => app.use_argo_cd(),
            SearchTool::Pipeline => app.report(&app.tip(), 30),
        }
        let manifest = app.test.in_git(AGENT).replace("duration: 2m", "duration: 20s");
        app.test.push_files(&[(AGENT, manifest.clone())]);
        let simulation = std::mem::replace(&mut app.test.0, empty(|_| {}).0);
        let mut suggestions = Suggestions::default();
        suggestions.fault_delay = SignedDuration::from_mins(2);
        Self {
            trial: Trial::without_faults(simulation),
            app,
            tool,
            manifest,
            deployed: Vec::new(),
            served: BTreeSet::new(),
            suggestions,
            status_tip: None,
            causes: BTreeSet::new(),
        }
    }

    pub(super) fn with<T>(&mut self, act: impl FnOnce(&mut AppTest) -> T) -> T {
        std::mem::swap(&mut self.trial.simulation, &mut self.app.test.0);
        let result = act(&mut self.app);
        self.app.test.follow();
        std::mem::swap(&mut self.trial.simulation, &mut self.app.test.0);
        result
    }

    fn push(&mut self, file: &str, text: &str, what: &str) {
        let commit = self.with(|app| app.commit(file, text));
        self.trial.log(&format!("person: {what} in {file}, as {}", commit.short()));
    }

    fn set_tag(&mut self, tag: &str) {
        let manifests = self.with(|app| app.test.in_git(APP));
        let old = format!("{} # by hand", image_in(&manifests));
        self.push(APP, &manifests.replace(&old, &format!("bot:{tag} # by hand")), tag);
    }

    pub(super) fn deploy(&mut self) -> Result<(), String> {
        let tool = self.tool;
        let commit = self.with(|app| {
            app.apply();
            app.tip()
        });
        self.trial.log(&format!("the tool deploys {}", commit.short()));
        self.deployed.push(commit);
        // As `helm upgrade --wait` does before the pipeline sets the annotation.
        if tool == SearchTool::Pipeline && self.deployed.len().is_multiple_of(2) {
            self.run_for(SignedDuration::from_secs(6))?;
        }
        self.with(|app| {
            let annotate =
                |live: &mut Object| live.set(&["metadata", "annotations", REVISION_ANNOTATION], json!(app.tip()));
            match tool {
                SearchTool::ArgoCd => app.report_sync(),
                SearchTool::Pipeline => drop(app.test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), annotate)),
            }
        });
        Ok(())
    }

    fn with_faults(&mut self, random: &mut SeededRandom) -> Result<(), String> {
        self.trial.begin_faults(random);
        for turn in 1..70 {
            let word = format!("{}{turn}", ["good", "good", "rude"][pick(random, 3)]);
            match random.below(100) {
                0..8 => self.set_tag(&word),
                8..16 => self.push(SHARED, &format!("-{word}"), &word),
                16..20 => self.push(["README.md", "src/main.py"][pick(random, 2)], &word, "a text"),
                20..22 => {
                    self.push(AGENT, &self.manifest.replace("[app]", &format!("[app, {word}]")), "a refused path");
                }
                22..24 => {
                    self.push(
                        AGENT,
                        &self.manifest.replace("rollout: {", &format!("rollout: {{{word}: 1, ")),
                        "a typo",
                    );
                }
                24..32 => self.push(AGENT, &format!("{}\n# {word}\n", self.manifest), "a valid manifest"),
                32..52 => self.deploy()?,
                52..55 => self.trial.restart(),
                _ => self.run_for(SignedDuration::from_secs([1, 15, 90][pick(random, 3)]))?,
            }
        }
        Ok(())
    }

    /// At rest, both forms of the wait have the same result for each recent commit to the app.
    fn recover(&mut self) -> Result<(), String> {
        self.trial.end_faults();
        self.push(AGENT, &self.manifest.clone(), "the first manifest");
        self.run_for(SignedDuration::from_mins(1))?;
        self.set_tag("last");
        self.push(SHARED, "-last", "last");
        self.deploy()?;
        self.run_for(SignedDuration::from_mins(15))?;
        let (commits, tip) = self.with(|app| (recent_commits(&app.test.live_agent().unwrap()), app.tip()));
        let simulation = &self.trial.simulation;
        // The wait in git is not about the commit with which the agent has joined.
        let of_paths = commits[..commits.len() - 1].iter().map(|entry| &entry.commit);
        for commit in of_paths.chain([&tip]) {
            let in_git = wait_in_git(simulation, &agent(), None, commit);
            let in_cluster = wait_in_cluster(simulation, &agent(), commit);
            if in_git.status != exit_status(&in_cluster) || *commit == tip && in_git.status != Some(ExitStatus::Ok) {
                return Err(format!(
                    "for {}, git has {}, and the cluster {in_cluster:?}",
                    commit.short(),
                    in_git.output
                ));
            }
        }
        Ok(())
    }

    fn check_presentations(&mut self) -> Result<(), String> {
        let (view, result, now) =
            self.with(|app| (view(&app.test), app.test.result_of_live_release(), app.test.clock.now()));
        let lines = first_lines(&view, now);
        let details = AgentDetails { view: Some(view.clone()), ..AgentDetails::default() };
        let frame = PageFrame { root: String::new(), place: String::new(), now, overview: None, outdated: None };
        let page = AgentPage::new(&frame, &agent(), None, &details).render().unwrap();
        self.suggestions.try_all(&self.trial.simulation, &agent(), &page);
        if let Some((error, page)) = self.suggestions.lasting.first_key_value() {
            return Err(format!("a suggested command fails: {error}\n{page}"));
        }
        let Some(verdict) = view.status.verdict() else { return Err("the status has no verdict".to_owned()) };
        self.causes.insert(verdict.cause);
        let released = view.status.conditions.iter().find(|condition| condition.kind == "Released").unwrap();
        let is_live = verdict.state == VerdictState::Live;
        let has_failed = verdict.state.is_failure();
        let error = if (released.status == "True") != is_live && verdict.cause.is_in_condition() {
            "the condition differs from the verdict"
        } else if !matches!(result, ChangeResult::Pending(_)) && (result.is_failure() != has_failed) {
            "the wait differs from the verdict"
        } else if has_failed && view.health == AgentHealth::Healthy || is_live && view.health == AgentHealth::Invalid {
            "the health differs from the verdict"
        } else if !page.contains(&format!(">{}<", view.health))
            || page.contains("--accept") != lines.contains("--accept")
        {
            "the page differs from the status"
        } else if view.status.next_steps().iter().any(|step| !page.contains(&step.what[1..])) {
            "the page lacks a next step"
        } else if verdict.state == VerdictState::NotApplied && lines.contains("serin retry") {
            "the status offers a command for an older release"
        } else if lines.lines().any(|line| line.chars().count() > 160) {
            "a line of the status is too long"
        } else {
            return Ok(());
        };
        Err(format!("{error}: {verdict:?}, {released:?}, {result:?}"))
    }

    fn check_exit_codes(&mut self) -> Result<(), String> {
        let (log, is_refused) = self
            .with(|app| (app.test.repository.log(&app.test.branch), view(&app.test).health == AgentHealth::Invalid));
        let simulation = &self.trial.simulation;
        let status_tip = simulation.repository.tip(&BranchName::new(STATUS_BRANCH));
        let has_new_status = std::mem::replace(&mut self.status_tip, status_tip) != self.status_tip;
        let changes = |index: usize, file| {
            let edits = |parent| simulation.repository.edits_between(parent, &log[index].sha);
            log[index].parents().all(|parent| edits(parent).contains_key(&TreePath::new(file)))
        };
        let mut passed = Vec::new();
        for index in (0..AWAITED).filter(|index| changes(*index, APP) || changes(*index, SHARED)) {
            let commit = &log[index].sha;
            let in_cluster = wait_in_cluster(simulation, &agent(), commit);
            if exit_status(&in_cluster) == Some(ExitStatus::Ok) {
                if is_refused {
                    return Err(format!("{} passes while the manifest is refused", commit.short()));
                }
                passed.push((index, format!("{in_cluster:?}")));
            }
            let in_git = has_new_status.then(|| wait_in_git(simulation, &agent(), None, commit));
            if let Some(wait) = in_git.filter(|wait| wait.status == Some(ExitStatus::Ok)) {
                passed.push((index, wait.output));
            }
        }
        for (index, output) in passed {
            let has_commit =
                |later: &CommitSha| self.trial.simulation.repository.ancestors(later).contains(&log[index]);
            let with_commit = Vec::from_iter(self.deployed.iter().filter(|later| has_commit(later)).cloned());
            let images = self
                .with(|app| Vec::from_iter(with_commit.iter().map(|later| image_in(&app.rendered(later)).to_owned())));
            let changes_nothing = output.contains("changes no pods") && !images.is_empty();
            if !changes_nothing && !images.iter().any(|image| !image.contains("rude") && self.served.contains(image)) {
                return Err(format!("{} passes with {output}, but its images are {images:?}", log[index].sha.short()));
            }
        }
        Ok(())
    }
}

impl Search for VerdictSearch {
    fn trial(&mut self) -> &mut Trial {
        &mut self.trial
    }

    fn check(&mut self) -> Result<(), String> {
        for name in ["agent", "agent-stable"] {
            let live = self.trial.simulation.cluster.live(&key(Kind::DEPLOYMENT, name));
            let serving = live.filter(|live| live.integer("/status/readyReplicas") > Some(0));
            self.served
                .extend(serving.and_then(|live| Some(live.text("/spec/template/spec/containers/0/image")?.to_owned())));
        }
        self.check_presentations()?;
        self.check_exit_codes()
    }
}
