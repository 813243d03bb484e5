//! A search with pulls, merges, squashes and returns to older versions. It knows the true verdict
//! on each commit.

use super::super::app::{APP, AppTest};
use super::verdicts::{VerdictSearch, agent, image_in};
use super::*;
use crate::wait::{wait_in_cluster, wait_in_git};
use serin::cli::exit::ExitStatus;
use serin::cli::wait::exit_status;
use serin_git::simulated::LoggedCommit;

#[test]
#[ignore = "slow"]
fn each_commit_gets_its_true_verdict_however_it_reaches_the_branch() {
    for seed in seeds(8) {
        let mut random = SeededRandom::new(seed);
        let mut search =
            HistorySearch { search: VerdictSearch::new(seed), promoted: vec!["1.0".to_owned()], commits: Vec::new() };
        let result = (1..7).try_for_each(|turn| search.release(turn, &mut random));
        if let Err(error) = result {
            panic!("{}\n{error}\nrun it again with SEED={seed}", search.search.trial.trace.join("\n"));
        }
    }
}

struct HistorySearch {
    search: VerdictSearch,
    /// The tags that have gone live, oldest first.
    promoted: Vec<String>,
    commits: Vec<KnownCommit>,
}

struct KnownCommit {
    commit: CommitSha,
    status: ExitStatus,
    changes_app: bool,
    /// `--since`, if Serin has not seen the commit before, so that only the pipeline knows it.
    since: Option<CommitSha>,
}

impl HistorySearch {
    fn release(&mut self, turn: u64, random: &mut SeededRandom) -> Result<(), String> {
        let earlier = &self.promoted[pick(random, self.promoted.len())];
        let is_return = random.below(3) == 0 && Some(earlier) != self.promoted.last();
        let tag = if is_return { earlier.clone() } else { format!("{}{turn}", ["good", "rude"][pick(random, 2)]) };
        let rollouts = self.search.with(|app| app.test.state().started_rollouts);

        self.search.trial.begin_faults(random);
        let manifests = self.search.with(|app| app.test.in_git(APP));
        let edited = manifests.replace(&format!("{} # by hand", image_in(&manifests)), &format!("bot:{tag} # by hand"));
        let commit = self.push(APP, &edited, random);
        let status = if tag.contains("rude") { ExitStatus::Findings } else { ExitStatus::Ok };
        self.commits.push(KnownCommit { commit, status, changes_app: true, since: None });
        for note in 0..random.below(3) {
            self.search.run_for(SignedDuration::from_secs([0, 1, 40][pick(random, 3)]))?;
            let is_unseen = |app: &mut AppTest| !app.test.published("_sources/main.yaml").contains(app.tip().as_str());
            let since = self.search.with(|app| is_unseen(app).then(|| app.tip()));
            let commit = self.push(&format!("notes/{turn}-{note}.md"), "text", random);
            self.commits.push(KnownCommit { commit, status: ExitStatus::Ok, changes_app: false, since });
        }
        self.search.deploy()?;
        self.search.run_for(SignedDuration::from_secs(30))?;
        self.check_waits(&[None])?;
        self.search.trial.end_faults();
        self.search.run_for(SignedDuration::from_mins(6))?;
        self.search.with(AppTest::roll_back_in_place);
        self.search.deploy()?;
        self.search.run_for(SignedDuration::from_mins(3))?;

        if status == ExitStatus::Ok {
            self.promoted.push(tag);
        }
        let in_git = self.search.with(|app| image_in(&app.test.in_git(APP)).to_owned());
        if Some(in_git.trim_start_matches("bot:")) != self.promoted.last().map(String::as_str) {
            return Err(format!("git has {in_git} after the releases {:?}", self.promoted));
        }
        if is_return && self.search.with(|app| app.test.state().started_rollouts) != rollouts {
            return Err("a return has started a rollout".to_owned());
        }
        self.check_waits(&[])
    }

    /// Returns the last commit of the push.
    fn push(&mut self, file: &str, text: &str, random: &mut SeededRandom) -> CommitSha {
        let how = ["a commit", "a pull", "a merge", "a squash"][pick(random, 4)];
        let age = pick(random, 8);
        let commit = self.search.with(|app| {
            let repository = &app.test.repository;
            let (branch, person, tip) = (&app.test.branch, repository.person("alice"), app.tip());
            let edit = |text: &str| BTreeMap::from([(TreePath::new(file), Some(text.as_bytes().to_vec()))]);
            // A clone from before other commits, none of which conflicts with the edit.
            let is_unchanged =
                |old: &&LoggedCommit| !repository.edits_between(&old.sha, &tip).contains_key(&TreePath::new(file));
            let has_agent = |old: &&LoggedCommit| repository.files(&old.sha).contains_key(&TreePath::new(AGENT));
            let ancestors = repository.ancestors(&tip);
            let fork =
                &ancestors.iter().take(age + 1).take_while(is_unchanged).take_while(has_agent).last().unwrap().sha;
            let topic = BranchName::new("topic");
            person.force_push(&topic, fork);
            let own = person.commit(&topic, edit(text), "an edit");
            match how {
                "a pull" if *fork != tip => person.merge(branch, &own, &tip, repository.edits_between(fork, &tip)),
                "a merge" => person.merge(branch, &tip, &own, edit(text)),
                "a squash" => person.commit(branch, edit(text), "an edit (#1)\n\n* an edit\n* fix a typo\n"),
                _ => person.commit(branch, edit(text), "an edit"),
            }
        });
        self.search.trial.log(&format!(
            "person: {} in {file}, by {how} as {}",
            text.lines().find(|it| it.contains("hand")).unwrap_or(text),
            commit.short()
        ));
        commit
    }

    /// Each wait has the true result, or an `allowed` one.
    fn check_waits(&self, allowed: &[Option<ExitStatus>]) -> Result<(), String> {
        let simulation = &self.search.trial.simulation;
        for KnownCommit { commit, status, changes_app, since } in &self.commits {
            let in_git = wait_in_git(simulation, &agent(), since.as_ref(), commit);
            let in_cluster = changes_app.then(|| wait_in_cluster(simulation, &agent(), commit));
            let is_true = |found: Option<ExitStatus>| found == Some(*status) || allowed.contains(&found);
            if !is_true(in_git.status) || !in_cluster.as_ref().map(exit_status).is_none_or(is_true) {
                return Err(format!(
                    "{} is {status:?}, but git has {}, and the cluster {in_cluster:?}",
                    commit.short(),
                    in_git.output
                ));
            }
        }
        Ok(())
    }
}
