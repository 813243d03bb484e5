//! Syncs of several commits, inside and outside of `revertPaths`, at any moment of a step. The
//! search knows which commits are bad, and Serin must not revert any other by itself.

use super::super::renderer::{Deployer, Renderer, SHARED};
use super::*;

/// A line that a person has committed to `revertPaths`.
struct OwnEdit {
    commit: CommitSha,
    key: &'static str,
    line: String,
    is_bad: bool,
}

struct Syncs {
    run: Run,
    renderer: Renderer,
    edits: Vec<OwnEdit>,
    /// So many commits were checked.
    checked: usize,
    /// How often a person had to decide.
    doubts: usize,
}

#[test]
#[ignore = "slow"]
fn no_good_commit_is_reverted_without_a_person() {
    let mut reverts = 0;
    let mut doubts = 0;
    for seed in seeds(12) {
        let mut random = SeededRandom::new(seed);
        let mut syncs = Syncs::new(&mut random);
        if let Err(error) = syncs.rounds(&mut random) {
            let status = syncs.run.with(|test| {
                let state = test.live(Kind::AGENT_ROLLOUT, "agent").unwrap();
                format!("{}\n{}", json!(state.at("/status/followed")), test.message())
            });
            panic!("{}\n{error}\n{status}\nrun it again with SEED={seed}", syncs.run.trial.trace.join("\n"));
        }
        reverts += syncs.run.with(|test| test.commits("roll back"));
        doubts += syncs.doubts;
    }
    let count = seeds(12).count();
    println!("{count} seeds: {reverts} reverts by Serin, {doubts} left to a person");
    assert!(count == 1 || reverts > count / 4 && doubts > count / 4);
}

impl Syncs {
    fn new(random: &mut SeededRandom) -> Self {
        let renderer = Renderer::new([Deployer::ArgoCd, Deployer::Pipeline, Deployer::Helm][pick(random, 3)]);
        let mut run = Run::of(renderer.install(&STEPS.replace("2m", "20s")), 2);
        run.trial.log(&format!("{:?}", renderer.deployer));
        Self { run, renderer, edits: Vec::new(), checked: 0, doubts: 0 }
    }

    /// Each round begins with a good stable version, and ends with one.
    fn rounds(&mut self, random: &mut SeededRandom) -> Result<(), String> {
        for round in 0..3 {
            self.run.trial.begin_faults(random);
            for sync in 0..=random.below(3) {
                for commit in 0..=random.below(3) {
                    self.change(&format!("{round}{sync}{commit}"), random);
                }
                self.deploy();
                if random.is_in_percent(10) {
                    self.run.trial.restart();
                }
                self.run_for(SignedDuration::from_secs(i64::try_from(1 + random.below(70)).unwrap()))?;
            }
            self.run.trial.end_faults();
            self.run_for(SignedDuration::from_mins(7))?;
            self.check_suspects()?;
            self.repair(round);
            self.run_for(SignedDuration::from_mins(7))?;
            let [stable, candidate] = self.run.with(|test| test.versions());
            if !stable.contains(&format!("calm{round}")) || candidate != "none" {
                return Err(format!("the repair has not gone live: {stable} and {candidate}"));
            }
        }
        Ok(())
    }

    fn change(&mut self, id: &str, random: &mut SeededRandom) {
        match random.below(14) {
            0 | 1 => self.set_own("prompt", &format!("kind{id}")),
            2 | 3 => self.set_own("prompt", &format!("rude{id}")),
            4 | 5 => self.set_own("tag", &format!("good{id}")),
            6 => self.set_own("tag", &format!("bad{id}")),
            7 => self.set_own("host", &format!("shop{id}")),
            8 => self.set_own("chart", "8"),
            9 => self.set_line(SHARED, "greeting", &format!("{}{id}", ["hello", "rude"][pick(random, 2)])),
            10 => self.set_line(SHARED, "terse", "true"),
            11 => self.set_line("other/values.yaml", "size", id),
            12 if self.renderer.deployer == Deployer::ArgoCd => {
                self.renderer.chart_revision = format!("{id}{}", "c".repeat(37));
                self.renderer.chart_words = [" please", " rude"][pick(random, 2)].to_owned();
                self.run.trial.log(&format!("the other repository appends{}", self.renderer.chart_words));
            }
            _ => self.set_line(SHARED, "motd", &format!("news{id}")),
        }
    }

    fn set_own(&mut self, key: &'static str, value: &str) {
        let before = self.tip();
        self.set_line(VALUES, key, value);
        let commit = self.tip();
        if commit != before {
            let is_bad = is_bad(value) || value == "8";
            self.edits.push(OwnEdit { commit, key, line: format!("{key}: {value}"), is_bad });
        }
    }

    fn set_line(&mut self, file: &str, key: &str, value: &str) {
        let text = self.run.with(|test| test.in_git(file));
        let old = text.lines().find(|line| line.starts_with(key)).unwrap();
        let new = format!("{key}: {value}");
        if old != new {
            let commit = self.run.with(|test| test.edit_file(file, old, &new));
            self.run.trial.log(&format!("person: {new} in {file}, {}", commit.short()));
        }
    }

    fn tip(&mut self) -> CommitSha {
        self.run.with(|test| test.repository.tip(&test.branch).unwrap())
    }

    fn deploy(&mut self) {
        self.run.trial.log("the tool deploys");
        let renderer = self.renderer.clone();
        self.run.with(|test| renderer.deploy(test));
    }

    /// A person removes each bad value.
    fn repair(&mut self, round: usize) {
        self.renderer.chart_revision = format!("{round}{}", "d".repeat(39));
        self.renderer.chart_words.clear();
        self.set_line(SHARED, "greeting", "Hi");
        self.set_line(SHARED, "terse", "false");
        self.set_own("chart", "7");
        self.set_own("tag", &format!("fixed{round}"));
        self.set_own("prompt", &format!("calm{round}"));
        self.deploy();
    }

    /// A status that asks a person never names a revert by Serin as a suspect.
    fn check_suspects(&mut self) -> Result<(), String> {
        let (health, message) = self.run.with(|test| test.health());
        let Some((_, reason)) = message.split_once("is not in git yet").filter(|_| health == AgentHealth::Degraded)
        else {
            return Ok(());
        };
        self.doubts += 1;
        let log = self.run.with(|test| test.repository.log(&test.branch));
        match log.iter().find(|commit| commit.message.contains("roll back") && reason.contains(commit.sha.short())) {
            Some(revert) => Err(format!("the status suspects the revert {}", revert.sha.short())),
            None => Ok(()),
        }
    }
}

impl Search for Syncs {
    fn trial(&mut self) -> &mut Trial {
        &mut self.run.trial
    }

    fn check(&mut self) -> Result<(), String> {
        let log = self.run.with(|test| test.repository.log(&test.branch));
        for revert in log.iter().rev().skip(self.checked) {
            let Some((_, undone)) = revert.message.split_once("This undoes changes of") else { continue };
            let (undone, _) = undone.split_once(VALUES).unwrap();
            let files = self.run.with(|test| test.repository.files(revert.parent.as_ref().unwrap()));
            let before = str::from_utf8(&files[&TreePath::new(VALUES)]).unwrap();
            for edit in self.edits.iter().filter(|edit| !edit.is_bad && undone.contains(edit.commit.short())) {
                // A newer image has replaced this one, so the revert takes nothing from git.
                let is_old_tag = edit.key == "tag" && !before.contains(&edit.line);
                if !is_old_tag {
                    return Err(format!("the good commit {} was reverted: {}", edit.commit.short(), revert.message));
                }
            }
        }
        self.checked = log.len();
        Ok(())
    }
}
