//! A search that breaks things outside of a release, at any moment and for any time. No good commit
//! is reverted, a good release goes live after the fault, and a broken one is reverted.

use super::super::outside::{OutsideFault, Surroundings};
use super::*;

const ROUNDS: u64 = 6;

#[test]
#[ignore = "slow"]
fn no_fault_outside_of_a_release_decides_its_outcome() {
    for seed in seeds(8) {
        let mut random = SeededRandom::new(seed);
        let mut search = OutsideSearch::new(&mut random);
        if let Err(error) = (1..=ROUNDS).try_for_each(|round| search.release(&mut random, round)) {
            let status = search.run.with(|test| format!("{:?} {}", test.versions(), test.message()));
            panic!("{}\n{error}\n{status}\nrun it again with SEED={seed}", search.run.trial.trace.join("\n"));
        }
    }
}

struct OutsideSearch {
    run: Run,
    surroundings: Surroundings,
    /// The tag of the last good release.
    good: String,
    /// How many reverts git may have: one for each broken release.
    allowed_reverts: usize,
}

impl OutsideSearch {
    fn new(random: &mut SeededRandom) -> Self {
        let replicas = 1 + random.below(3);
        let (surroundings, mut test) =
            Surroundings::with_app(&format!("replicas: {replicas}"), &STEPS.replace("2m", "20s"));
        test.push_files(&[(AGENT, test.in_git(AGENT).replace("progress-deadline: 20s", "progress-deadline: 10m"))]);
        Self { run: Run::of(test, replicas), surroundings, good: "1.0.0".to_owned(), allowed_reverts: 0 }
    }

    fn release(&mut self, random: &mut SeededRandom, round: u64) -> Result<(), String> {
        let kind = ["good", "good", "good", "rude", "crash", "missing"][pick(random, 6)];
        let tag = format!("{kind}{round}");
        let fault = OutsideFault::ALL[pick(random, OutsideFault::ALL.len())];
        let delay = [0, 0, random.below(10), random.below(150)][pick(random, 4)];
        // Serin notices a silent watch after 150 seconds.
        let longest = if fault == OutsideFault::DeadWatches { 150 } else { [20, 200, 1500][pick(random, 3)] };
        self.allowed_reverts += usize::from(kind != "good");

        self.run.set("tag", &tag);
        self.run.deploy();
        self.run_for(SignedDuration::from_secs(delay.cast_signed()))?;
        self.run.trial.log(&format!("{fault:?} begins"));
        self.run.with(|test| self.surroundings.begin(test, fault));
        self.run_for(SignedDuration::from_secs(1 + random.below(longest).cast_signed()))?;
        if random.below(4) == 0 {
            self.run.trial.restart();
        }
        self.run.trial.log(&format!("{fault:?} ends"));
        self.run.with(|test| self.surroundings.end(test, fault));
        // A ReplicaSet retries a refused pod after up to 1000 seconds.
        self.run_for(SignedDuration::from_mins(25))?;

        if kind == "good" {
            self.good = tag;
        }
        self.run.deploy();
        self.run_for(SignedDuration::from_mins(2))?;
        let (versions, values, reverts) =
            self.run.with(|test| (test.versions(), test.in_git(VALUES), test.commits("roll back")));
        let is_good = versions[0].contains(&self.good) && versions[1] == "none" && values.contains(&self.good);
        if is_good && reverts == self.allowed_reverts { Ok(()) } else { Err(format!("git has {values}")) }
    }
}

impl Search for OutsideSearch {
    fn trial(&mut self) -> &mut Trial {
        &mut self.run.trial
    }

    fn check(&mut self) -> Result<(), String> {
        self.surroundings.update_answers(&self.run.trial.simulation);
        let (reverts, versions, serving) =
            self.run.with(|test| (test.commits("roll back"), test.versions(), test.serving()));
        if reverts > self.allowed_reverts {
            return Err("a good commit was reverted".to_owned());
        }
        if serving[1] > 0 && (versions[1].contains("rude") || versions[1].contains("missing")) {
            return Err("a broken version serves".to_owned());
        }
        Ok(())
    }
}
