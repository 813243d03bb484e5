//! One run: a first deployment, a time with faults, a recovery that must end in the right state, and
//! a fault that never heals.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use jiff::{SignedDuration, Timestamp};
use serin_base::ids::CommitSha;
use serin_base::object::ObjectKey;
use serin_cluster::simulated::{Delivery, PodBehaviour, PodCount};
use serin_controller::reconcile::Task;
use serin_controller::settings::SourceOptions;
use serin_controller::simulation::Simulation;
use serin_engine::Phase;
use serin_io::clock::Clock;
use serin_manifest::decision::Outcome;

use super::at_rest::{self, candidate_deployment, stable_deployment};
use super::desired::{CRASHING, DesiredAgent, NAMES};
use super::faults::{self, Faults, SharedFaults};
use super::invariants::{Invariants, agent, state, version};
use super::lasting;
use super::metrics::MeasurementLog;
use super::people::{People, startup};
use super::pods::{self, LONGEST_ROLLBACK, PodFaults};
use super::reviews::Reviews;
use super::trial::{MOST_LAG, pick};
use serin_test_support::random::SeededRandom;

/// The maximum time without faults until no more writes follow.
const LONGEST_RECOVERY: SignedDuration = SignedDuration::from_hours(6);

/// The system is at rest after this time without a write: longer than every pause, cooldown and
/// deadline in a run.
const REST: SignedDuration = SignedDuration::from_mins(40);

/// How long a background analysis goes on after the faults.
const WATCHED: SignedDuration = SignedDuration::from_mins(10);

/// What happened in all runs.
#[derive(Clone, Debug, Default)]
pub(super) struct Totals {
    pub(super) reconciles: u64,
    pub(super) crashes: u64,
    pub(super) lost_clusters: u64,
    pub(super) lasting_faults: u64,
    pub(super) started: u64,
    pub(super) promoted: u64,
    pub(super) rolled_back: u64,
    pub(super) triggered: u64,
    pub(super) pull_requests: u64,
    pub(super) unstable_passes: u64,
}

impl Totals {
    pub(super) fn add(&mut self, other: &Self) {
        let Self {
            reconciles,
            crashes,
            lost_clusters,
            lasting_faults,
            started,
            promoted,
            rolled_back,
            triggered,
            pull_requests,
            unstable_passes,
        } = other;
        self.reconciles += reconciles;
        self.crashes += crashes;
        self.lost_clusters += lost_clusters;
        self.lasting_faults += lasting_faults;
        self.started += started;
        self.promoted += promoted;
        self.rolled_back += rolled_back;
        self.triggered += triggered;
        self.pull_requests += pull_requests;
        self.unstable_passes += unstable_passes;
    }
}

pub(super) struct Driver {
    seed: u64,
    random: SeededRandom,
    simulation: Simulation,
    is_in_mesh: bool,
    /// Whether another source of the same repository comes first, and so writes the status branch.
    has_neighbour: bool,
    faults: SharedFaults,
    people: People,
    /// `None`: Serin may push.
    reviews: Option<Reviews>,
    /// `None`: pods either start or do not, and always have room.
    pod_faults: Option<PodFaults>,
    /// Whether the candidate was unstable in the last pass over its agent.
    was_unstable: bool,
    /// The latest time from which the clock was set back.
    trusted_from: Timestamp,
    desired: DesiredAgent,
    invariants: Invariants,
    trace: Vec<String>,
    error: Option<String>,
    totals: Totals,
}

impl Driver {
    pub(super) fn run(seed: u64) -> Self {
        let mut driver = Self::new(seed);
        driver.deploy();
        driver.run_with_faults();
        driver.recover();
        driver.lose_cluster_at_rest();
        driver.count();
        driver.fail_for_ever();
        driver
    }

    pub(super) fn trace(&self) -> String {
        let mut text = format!("seed {}\n", self.seed);
        for line in &self.trace {
            let _ = writeln!(text, "{line}");
        }
        text
    }

    /// The objects at the end of the run, for the error message.
    fn objects(&self) -> String {
        let mut text = String::new();
        let of = |name: &str| [ObjectKey::agent(&agent(name)), stable_deployment(name), candidate_deployment(name)];
        for key in NAMES.into_iter().flat_map(of) {
            let Some(live) = self.simulation.cluster.live(&key) else { continue };
            let spec = live.at("/spec/replicas").or(live.at("/spec/rollout"));
            let annotations = live.at("/metadata/annotations");
            let _ = writeln!(
                text,
                "{key} generation {} {}\n  {}\n  {}",
                live.generation(),
                spec.cloned().unwrap_or_default(),
                annotations.cloned().unwrap_or_default(),
                live.at("/status").cloned().unwrap_or_default()
            );
        }
        text
    }

    pub(super) fn totals(&self) -> &Totals {
        &self.totals
    }

    #[track_caller]
    pub(super) fn assert_correct(&self) {
        if let Some(error) = &self.error {
            panic!("{}\n{}\n{error}\nrun it again with SEED={}", self.trace(), self.objects(), self.seed);
        }
    }

    fn new(seed: u64) -> Self {
        let mut random = SeededRandom::new(seed);
        let has_neighbour = seed.is_multiple_of(3);
        let sources = has_neighbour
            .then(|| SourceOptions::unrestricted("base", "base"))
            .into_iter()
            .chain([SourceOptions::unrestricted("main", "prod")]);
        let mut simulation = Simulation::new(start(), sources.collect());
        if has_neighbour {
            lasting::push_neighbour(&simulation, 1);
        }
        let startup = startup(&mut random);
        simulation.cluster.set_pod_script(Box::new(move |_, template| {
            if is_good_template(template) { PodBehaviour::ReadyAfter(startup) } else { PodBehaviour::NeverReady }
        }));
        let is_in_mesh = random.is_in_percent(40);
        simulation.set_mesh("prod", is_in_mesh);
        let desired = DesiredAgent::first(&mut random);
        let people = People::new(&simulation.repository, simulation.branch.clone(), &desired);
        let faults =
            Faults { random: SeededRandom::new(random.next_number()), percent: 0, crash: false, log: Vec::new() };
        let faults = Arc::new(Mutex::new(faults));
        let reviews = (seed % 4 == 1).then(|| Reviews::begin(&mut simulation, &faults));
        faults::inject_into_cluster(&faults, &simulation.cluster);
        faults::inject_into_repository(&faults, &simulation.repository);
        let measurements = MeasurementLog::default();
        measurements.script(&simulation.metrics, &simulation.cluster, &faults);
        let pod_faults = seed.is_multiple_of(2).then(|| PodFaults::new(&mut random));
        let mut driver = Self {
            pod_faults,
            was_unstable: false,
            trusted_from: start(),
            seed,
            random,
            simulation,
            is_in_mesh,
            has_neighbour,
            faults,
            people,
            reviews,
            desired,
            invariants: Invariants::new(measurements),
            trace: Vec::new(),
            error: None,
            totals: Totals::default(),
        };
        driver.log(format!("begin with {:?}", driver.desired));
        driver.simulation.resync();
        driver
    }

    fn log(&mut self, line: impl Into<String>) {
        let at = self.simulation.clock.now().duration_since(start());
        self.trace.push(format!("{:>9.1} {}", at.as_secs_f64(), line.into()));
    }

    fn set_gateway_running(&mut self, is_running: bool) {
        self.log(format!("the gateway runs: {is_running}"));
        self.simulation.cluster.set_gateway_running(is_running);
    }

    /// Deploys the agent without faults.
    fn deploy(&mut self) {
        for _ in 0..40 {
            self.run_ready();
            self.pass_time(SignedDuration::from_secs(5));
        }
    }

    fn run_with_faults(&mut self) {
        let percent = [0, 1, 3, 8][pick(&mut self.random, 4)];
        self.faults.lock().unwrap().percent = percent;
        let lag = self.random.below(MOST_LAG + 1) * self.random.below(2);
        self.simulation.cluster.set_lag(lag);
        if self.random.is_in_percent(30) {
            let mut random = SeededRandom::new(self.random.next_number());
            self.simulation.cluster.lose_notifications(Box::new(move |_| {
                if random.is_in_percent(20) { Delivery::Lost } else { Delivery::Arrives }
            }));
        }
        let busy = [1, 3, 8][pick(&mut self.random, 3)];
        self.log(format!("faults in {percent} % of writes, reads lag {lag} writes, people act {busy} % of the time"));
        let turns = 50 + self.random.below(250);
        // Some teams push again before a rollout has ended.
        let push_interval = [2, 3, 5, 10, 30, 80][pick(&mut self.random, 6)];
        let publish_interval = [20, 40, 80][pick(&mut self.random, 3)];
        // A slow Serin meets many changes at once. A fast one gets to the last steps in spite of faults.
        let speed = [1, 4, 8, 16][pick(&mut self.random, 4)];
        for turn in 0..turns {
            if self.error.is_some() {
                return;
            }
            if turn % push_interval == 0 {
                let what = self.people.add_candidate(&mut self.random, &self.simulation.repository, &mut self.desired);
                self.after_push(&what);
            }
            if self.desired.has_trigger && turn % publish_interval == publish_interval / 2 {
                let what = self.people.publish(&self.simulation.repository);
                self.after_push(&what);
            }
            match self.random.below(100) {
                roll if roll < busy => self.person_acts(),
                8..10 => self.pods_fail(),
                10..12 => self.pods_recover(&candidate_deployment(self.desired.name)),
                12..13 if self.random.is_in_percent(25) => self.lose_cluster(),
                12..13 => self.someone_edits(),
                13..14 => self.restart("killed"),
                14..15 => self.clock_jumps(),
                15 => self.repository_fails(),
                35..42 => self.repository_recovers(),
                16 => self.set_gateway_running(false),
                70..74 => self.set_gateway_running(true),
                74..79 if self.pod_faults.is_some() => self.change_pod_faults(),
                17 => self.simulation.resync(),
                18 => self.autoscaler_acts(),
                42..50 if self.people.has_frozen => {
                    self.people.set_freeze(false);
                    self.after_push("freeze: false");
                }
                50..70 if self.reviews.is_some() => self.people_review(15),
                19..35 => {
                    let seconds = [1, 2, 5, 10, 30, 60, 120][pick(&mut self.random, 7)];
                    self.pass_time(SignedDuration::from_secs(seconds));
                }
                _ => self.run_some(speed),
            }
            self.after_turn();
        }
    }

    /// Ends all faults. The system must come to rest in the right state.
    fn recover(&mut self) {
        if self.error.is_some() {
            return;
        }
        self.log("no more faults, and no freeze");
        self.people.set_freeze(false);
        {
            let mut faults = self.faults.lock().unwrap();
            faults.percent = 0;
            faults.crash = false;
        }
        self.simulation.cluster.clear_faults();
        self.set_gateway_running(true);
        self.repository_recovers();
        pods::cure(&self.simulation.cluster);
        NAMES.iter().for_each(|name| self.pods_recover(&stable_deployment(name)));
        self.pods_recover(&candidate_deployment(self.desired.name));
        // One resync makes up for lost notifications. More would hide a reconcile that Serin misses.
        self.simulation.resync_interval = LONGEST_RECOVERY.unsigned_abs();
        self.simulation.resync();
        self.roll_back_without_room();
        let end = self.simulation.clock.now() + WATCHED;
        let is_watched =
            self.desired.read(&self.simulation.repository, &self.simulation.branch).is_some_and(|it| it.is_watched);
        while is_watched && self.error.is_none() && self.simulation.clock.now() < end {
            self.run_ready();
            self.simulation.advance_to_next_event(end);
            self.invariants.observe(&self.simulation.cluster);
        }
        self.people.stop_watching(&self.simulation.repository, &mut self.desired);
        self.simulation.fetch();
        self.come_to_rest();
    }

    /// A rollback ends by itself, however little room there is. Then all pods get room.
    fn roll_back_without_room(&mut self) {
        let rolling_back = |driver: &Self| {
            let rollout = state(&driver.simulation.cluster, &agent(driver.desired.name)).active?;
            matches!(rollout.phase, Phase::RollingBack { .. }).then_some(rollout.id)
        };
        if self.pod_faults.is_none() {
            return;
        }
        let mut before = None;
        for _ in 0..3 {
            let end = self.simulation.clock.now() + LONGEST_ROLLBACK;
            while self.error.is_none() && self.simulation.clock.now() < end {
                self.run_ready();
                self.simulation.advance_to_next_event(end);
                self.invariants.observe(&self.simulation.cluster);
            }
            let now = rolling_back(self).filter(|_| self.is_good(&stable_deployment(self.desired.name)));
            if now.is_some() && now == before {
                self.error.get_or_insert_with(|| "a rollback does not end".to_owned());
            }
            before = now;
        }
        let what = pods::make_room(&self.simulation.cluster);
        self.log(what);
    }

    fn change_pod_faults(&mut self) {
        let what = self.pod_faults.as_ref().map(|it| it.change(&self.simulation.cluster, &mut self.random));
        self.log(what.unwrap_or_default());
    }

    /// How far the rollout of the agent is, and how many promotions git has.
    fn progress(&self) -> (Option<(String, usize)>, usize) {
        let rollout = state(&self.simulation.cluster, &agent(self.desired.name)).active;
        let log = self.simulation.repository.log(&self.simulation.branch);
        let promotions = log.iter().filter(|commit| commit.message.contains("Rollout-Outcome: promoted")).count();
        (rollout.map(|it| (it.id.to_string(), it.completed_at.len())), promotions)
    }

    /// No step of an unstable candidate ends, and Serin does not promote it. `before` is the
    /// progress before this successful task.
    fn check_stability(&mut self, task: &Task, before: (Option<(String, usize)>, usize)) {
        let (after, agent) = (self.progress(), agent(self.desired.name));
        if *task == Task::Agent(agent.clone()) {
            // The faults of requests are for Serin.
            let percent = std::mem::take(&mut self.faults.lock().unwrap().percent);
            let now = self.simulation.clock.now();
            self.was_unstable = pods::is_unstable(&self.simulation.cluster, &agent, self.trusted_from, now);
            self.faults.lock().unwrap().percent = percent;
            self.totals.unstable_passes += u64::from(self.was_unstable);
        }
        let has_ended_step = before.0.zip(after.0).is_some_and(|(old, new)| old.0 == new.0 && old.1 < new.1);
        if self.was_unstable && (has_ended_step || after.1 > before.1) {
            self.error.get_or_insert_with(|| "an unstable candidate goes on".to_owned());
        }
    }

    /// Runs until nothing happens any more, and checks the state.
    fn come_to_rest(&mut self) {
        let end = self.simulation.clock.now() + LONGEST_RECOVERY;
        let (mut writes, mut since) = (self.writes(), self.simulation.clock.now());
        loop {
            self.people_review(0);
            self.run_ready();
            if self.error.is_some() {
                return;
            }
            let now = self.simulation.clock.now();
            let next_write = self.writes();
            if next_write != writes {
                (writes, since) = (next_write, now);
            }
            if now.duration_since(since) >= REST {
                break;
            }
            if now > end {
                self.error = Some("the system does not come to rest".into());
                return;
            }
            self.simulation.advance_to_next_event(Timestamp::MAX);
            self.invariants.observe(&self.simulation.cluster);
        }
        self.error = self.check_end();
    }

    /// Replaces the cluster by a new one, without faults. The branches alone must bring back
    /// everything.
    fn lose_cluster_at_rest(&mut self) {
        if self.error.is_some() || !self.random.is_in_percent(20) {
            return;
        }
        let before = self.settled_versions();
        self.lose_cluster();
        self.come_to_rest();
        if self.error.is_none() && before.is_some() && self.settled_versions() != before {
            self.error = Some(format!("{before:?} became {:?} in a new cluster", self.settled_versions()));
        }
    }

    /// Begins a fault that never heals, and lets people push.
    fn fail_for_ever(&mut self) {
        if self.error.is_some() {
            return;
        }
        self.simulation.repository.protect(None);
        let (fault, refusals) = lasting::begin(&self.simulation, &mut self.random, self.desired.name);
        self.log(format!("for ever: {fault}"));
        let repository = &self.simulation.repository;
        let what = if self.random.is_in_percent(50) {
            self.people.add_candidate(&mut self.random, repository, &mut self.desired)
        } else {
            self.people.act(&mut self.random, repository, &mut self.desired)
        };
        self.log(format!("person: {what}"));
        self.people.set_freeze(false);
        if self.has_neighbour {
            lasting::push_neighbour(&self.simulation, 2);
        }
        match lasting::check(&mut self.simulation, &refusals, self.has_neighbour) {
            Ok(has_effect) => self.totals.lasting_faults = has_effect.into(),
            Err(error) => self.error = Some(error),
        }
    }

    /// The config branch, the live versions, and the number of rollouts. `None` if one is in
    /// progress: it starts again in a new cluster.
    fn settled_versions(&self) -> Option<(Option<CommitSha>, Vec<String>, u64)> {
        let Simulation { cluster, repository, branch, .. } = &self.simulation;
        let agents = NAMES.map(agent);
        if agents.iter().any(|agent| state(cluster, agent).active.is_some()) {
            return None;
        }
        let live = agents.iter().filter_map(|agent| cluster.live(&ObjectKey::agent(agent)));
        let versions = live.map(|live| format!("{} {:?}", version(&live), live.text("/spec/framework/image")));
        Some((repository.tip(branch), versions.collect(), self.invariants.started()))
    }

    /// Deletes everything in the cluster, and starts Serin in a new one.
    fn lose_cluster(&mut self) {
        self.log("the cluster is lost");
        self.totals.lost_clusters += 1;
        self.simulation.cluster.lose_everything();
        self.simulation.set_mesh("prod", self.is_in_mesh);
        self.invariants.lose_cluster(&self.simulation.repository, &self.simulation.branch);
        self.restart("killed");
    }

    /// What is wrong with the state at rest.
    fn check_end(&mut self) -> Option<String> {
        // At rest, a resync writes nothing.
        let writes = self.writes();
        self.simulation.resync();
        self.run_ready();
        if self.writes() != writes {
            return Some("a resync at rest wrote something".into());
        }
        match self.reviews.as_ref().map_or(Ok(0), Reviews::check_at_rest) {
            Ok(count) => self.totals.pull_requests = count,
            Err(error) => return Some(error),
        }
        at_rest::check(&self.simulation).err()
    }

    fn people_review(&mut self, decline_percent: u64) {
        let done = self.reviews.as_ref().map(|reviews| reviews.review(&mut self.random, decline_percent));
        for what in done.unwrap_or_default() {
            self.log(format!("person: {what}"));
            self.simulation.fetch();
        }
    }

    fn writes(&self) -> (usize, Option<CommitSha>) {
        (self.simulation.cluster.write_log().len(), self.simulation.repository.tip(&self.simulation.branch))
    }

    fn person_acts(&mut self) {
        let what = match self.random.below(10) {
            0 => {
                let is_frozen = self.random.is_in_percent(50);
                self.people.set_freeze(is_frozen);
                Some(format!("freeze: {is_frozen}"))
            }
            1..3 => self.person_resumes(),
            _ => None,
        };
        let act = || self.people.act(&mut self.random, &self.simulation.repository, &mut self.desired);
        let what = what.unwrap_or_else(act);
        self.after_push(&what);
    }

    fn after_push(&mut self, what: &str) {
        self.log(format!("person: {what}"));
        if self.random.is_in_percent(80) {
            // The webhook of the git host. Without it, the next fetch finds all commits since the last.
            self.simulation.fetch();
        }
    }

    /// Resumes the current step. This has no effect if the step is not a pause.
    fn person_resumes(&mut self) -> Option<String> {
        let rollout = state(&self.simulation.cluster, &agent(self.desired.name)).active?;
        let value = format!("{}@{}", rollout.id, rollout.steps_done()? + 1);
        self.people.resume(value, &self.simulation.repository, &mut self.desired)
    }

    fn pods_fail(&mut self) {
        let pods = if self.random.is_in_percent(50) { PodCount::All } else { PodCount::AtMost(1) };
        let failed = self.simulation.cluster.fail_pods(&candidate_deployment(self.desired.name), pods);
        self.log(format!("{failed} pods of the candidate fail"));
    }

    /// The failed pods of a good version recover.
    fn pods_recover(&self, deployment: &ObjectKey) {
        if self.is_good(deployment) {
            self.simulation.cluster.recover_pods(deployment);
        }
    }

    /// Whether a Deployment has a version whose pods become ready.
    fn is_good(&self, deployment: &ObjectKey) -> bool {
        let live = self.simulation.cluster.live(deployment);
        live.is_some_and(|live| live.at("/spec/template").is_some_and(is_good_template))
    }

    /// Somebody scales a Deployment of Serin.
    fn someone_edits(&mut self) {
        let name = self.desired.name;
        let (key, replicas) = (
            if self.random.is_in_percent(50) { stable_deployment(name) } else { candidate_deployment(name) },
            self.random.below(6),
        );
        if self.simulation.cluster.edit("kubectl", &key, |object| object.set(&["spec", "replicas"], replicas)).is_ok() {
            self.log(format!("somebody scales {key} to {replicas}"));
            self.invariants.accept(&self.simulation.cluster);
        }
    }

    /// The autoscaler changes the number of pods, if the agent has one.
    fn autoscaler_acts(&mut self) {
        let (key, pods) = (ObjectKey::agent_rollout(&agent(self.desired.name)), 1 + self.random.below(8));
        if self.simulation.cluster.live(&key).is_some_and(|live| live.at("/spec/replicas").is_some()) {
            let scaled = self.simulation.cluster.edit("autoscaler", &key, |live| live.set(&["spec", "replicas"], pods));
            self.log(format!("the autoscaler asks for {pods} pods: {}", scaled.is_ok()));
        }
    }

    fn clock_jumps(&mut self) {
        let seconds = [-900, -30, 30, 900][pick(&mut self.random, 4)];
        if seconds < 0 {
            self.trusted_from = self.trusted_from.max(self.simulation.clock.now());
        }
        self.simulation.clock.advance(SignedDuration::from_secs(seconds));
        self.log(format!("the clock jumps by {seconds} s"));
    }

    fn repository_fails(&mut self) {
        if self.random.is_in_percent(50) {
            self.simulation.repository.set_reachable(false);
            self.log("the git server is unreachable");
        } else {
            self.simulation.repository.refuse_pushes(Some("the branch is protected"));
            self.log("the git server refuses pushes");
        }
    }

    fn repository_recovers(&mut self) {
        self.simulation.repository.set_reachable(true);
        self.simulation.repository.refuse_pushes(None);
        self.log("the git server works");
    }

    fn pass_time(&mut self, by: SignedDuration) {
        // Stops at each event of the cluster, so that the invariants see every number of pods.
        let end = self.simulation.clock.now() + by;
        while let Some(next) = self.simulation.cluster.advance().filter(|next| *next < end) {
            self.simulation.clock.set(next);
            self.follow();
        }
        self.simulation.clock.set(end);
        self.follow();
    }

    /// Runs the controllers of the cluster, and notifies Serin.
    fn follow(&mut self) {
        self.simulation.follow();
        self.invariants.observe(&self.simulation.cluster);
    }

    fn run_ready(&mut self) {
        for _ in 0..400 {
            if self.error.is_some() || !self.run_key() {
                return;
            }
            self.after_turn();
        }
        self.error = Some("more than 400 reconciles at one time".into());
    }

    /// Runs up to `count` reconciles. If there are fewer, waits for the next event.
    fn run_some(&mut self, count: u64) {
        for _ in 0..count {
            if !self.run_key() {
                self.simulation.advance_to_next_event(self.simulation.clock.now() + SignedDuration::from_mins(1));
                return self.invariants.observe(&self.simulation.cluster);
            }
            self.after_turn();
        }
    }

    /// Runs the next reconcile. Returns `false` if none is due.
    fn run_key(&mut self) -> bool {
        let before = self.pod_faults.as_ref().map(|_| self.progress());
        let Some((key, outcome)) = self.simulation.run_next() else { return false };
        before.filter(|_| outcome.is_ok()).into_iter().for_each(|before| self.check_stability(&key, before));
        self.totals.reconciles += 1;
        let log = std::mem::take(&mut self.faults.lock().unwrap().log);
        self.log(outcome.map_or_else(|error| format!("{key}: {error}"), |()| key.to_string()));
        self.trace.extend(log);
        true
    }

    fn after_turn(&mut self) {
        if self.simulation.cluster.is_crashed() || self.faults.lock().unwrap().crash {
            self.restart("crashed");
        }
        self.follow();
        let outcome = self.invariants.check(
            &self.simulation.cluster,
            &self.simulation.repository,
            &self.simulation.branch,
            &self.people,
        );
        if let Err(error) = outcome {
            self.error.get_or_insert(error);
        }
    }

    /// Restarts Serin.
    fn restart(&mut self, how: &str) {
        self.log(format!("the process is {how} and started again"));
        self.totals.crashes += 1;
        self.faults.lock().unwrap().crash = false;
        self.simulation.restart();
        faults::inject_into_repository(&self.faults, &self.simulation.repository);
    }

    /// Counts the rollouts of this run and the commits of their decisions.
    fn count(&mut self) {
        let log = self.simulation.repository.log(&self.simulation.branch);
        let has = |outcome: &str| {
            log.iter().filter(|c| c.message.contains(&format!("Rollout-Outcome: {outcome}"))).count() as u64
        };
        self.totals.started = self.invariants.started();
        self.totals.promoted = has(Outcome::Promoted.as_str());
        self.totals.rolled_back = has("rolled-back");
        self.totals.triggered = has("triggered");
    }
}

/// The time at the start of each run.
fn start() -> Timestamp {
    "2026-01-01T00:00:00Z".parse().unwrap()
}

fn is_good_template(template: &serde_json::Value) -> bool {
    let text = template.to_string();
    !text.contains("content-3-") && !text.contains(CRASHING)
}
