//! The same search with releases that break stable: if the live template could serve, then a pod
//! serves, or the agent is `Degraded` with the cause. No rollback removes the only version that
//! answers.

use jiff::Timestamp;
use parking_lot::Mutex;

use super::*;
use serin_manifest::decision::RollbackReason;

/// Serin asks stable once a minute, and a fault can make it repeat any step.
const TIME_TO_NOTICE: SignedDuration = SignedDuration::from_mins(2);

/// How late a watch may be. The lag of the simulated cluster is a number of writes, so a quiet
/// cluster would hide its last writes for longer than any time to notice.
const WATCH_DELAY: SignedDuration = SignedDuration::from_secs(15);

#[test]
#[ignore = "slow"]
fn a_pod_serves_whenever_the_live_template_could_or_the_status_says_why_not() {
    for seed in seeds(6) {
        let mut random = SeededRandom::new(seed);
        let mut search = OutageSearch::new(&mut random);
        if let Err(error) = search.with_faults(&mut random).and_then(|()| search.recover()) {
            let status =
                search.run.with(|test| format!("{:?} {:?} {}", test.versions(), test.serving(), test.message()));
            panic!("{}\n{error}\n{status}\nrun it again with SEED={seed}", search.run.trial.trace.join("\n"));
        }
    }
}

struct OutageSearch {
    run: Run,
    /// The templates of the pods that have started with a key that is revoked now.
    with_old_key: Arc<Mutex<Vec<Value>>>,
    /// Since when no pod has served, without a status that says so.
    silent_since: Option<Timestamp>,
    /// The rollout whose candidate was the only version with a valid key at the last check.
    only_answering: Option<String>,
}

impl OutageSearch {
    fn new(random: &mut SeededRandom) -> Self {
        let mut run = Run::new(random);
        let with_old_key = Arc::new(Mutex::new(Vec::new()));
        let revoked = Arc::clone(&with_old_key);
        run.with(|test| {
            test.release("host: shop", "host: shop\nport: 8000\ntier: web", 300);
            // Longer than the time to notice, so that the steps alone end no outage in time.
            test.push_files(&[(AGENT, test.in_git(AGENT).replace("duration: 20s", "duration: 5m"))]);
            let cluster = Arc::clone(&test.cluster);
            test.metrics.set_answers(Arc::new(move |side, _| {
                let live = cluster.live(&key(Kind::DEPLOYMENT, &format!("agent-{}", side.label())));
                match live.as_ref().map(|live| &live.spec()["template"]) {
                    Some(template) if revoked.lock().contains(template) => "",
                    Some(template) if template.to_string().contains("rude") => "go away",
                    Some(_) => "hello",
                    None => "",
                }
                .to_owned()
            }));
        });
        Self { run, with_old_key, silent_since: None, only_answering: None }
    }

    fn rotate_key(&mut self, annotation: &str, turn: u64) {
        self.run.trial.log(&format!("person: rotates the key, with {annotation}"));
        *self.with_old_key.lock() = self.run.with(|test| {
            let annotate = |live: &mut Object| {
                live.set(&["spec", "template", "metadata", "annotations", annotation], turn.to_string());
            };
            test.cluster.edit("helm", &key(Kind::DEPLOYMENT, "agent"), annotate).unwrap();
            test.templates().to_vec()
        });
    }

    fn with_faults(&mut self, random: &mut SeededRandom) -> Result<(), String> {
        self.run.trial.begin_faults(random);
        for turn in 1..80 {
            match random.below(100) {
                0..8 => self.run.set("tag", &format!("{}{turn}", ["good", "good", "rude", "bad"][pick(random, 4)])),
                8..12 => self.run.set("port", &(9000 + turn).to_string()),
                12..16 => self.run.set("tier", &format!("web{turn}")),
                16..20 => self.rotate_key(RESTARTED_AT_ANNOTATION, turn),
                20..25 => self.rotate_key("checksum/key", turn),
                25..40 => self.run.deploy(),
                43..46 => {
                    self.run.set("tag", &format!("rude{turn}"));
                    self.run.deploy();
                    self.rotate_key("checksum/key", turn);
                }
                40..43 => self.run.trial.restart(),
                _ => self.run_with_late_watches(SignedDuration::from_secs([1, 15, 90][pick(random, 3)]))?,
            }
        }
        Ok(())
    }

    fn run_with_late_watches(&mut self, mut time: SignedDuration) -> Result<(), String> {
        while time >= WATCH_DELAY {
            self.run_for(WATCH_DELAY)?;
            self.run.trial.simulation.cluster.catch_up();
            self.run.trial.simulation.follow();
            time -= WATCH_DELAY;
        }
        self.run_for(time)?;
        self.check()
    }

    /// A good release ends any outage without a person.
    fn recover(&mut self) -> Result<(), String> {
        self.run.trial.end_faults();
        self.run.set("tag", "last");
        self.run.deploy();
        self.run_for(SignedDuration::from_mins(25))?;
        let (health, versions) = self.run.with(|test| (test.health(), test.versions()));
        if health.0 != AgentHealth::Healthy || !versions[0].contains("bot:last") || !self.is_served() {
            return Err(format!("{health:?} at rest"));
        }
        self.check_resync_writes_nothing()
    }

    /// Nobody aborts here, so each rejection is Serin's own.
    fn check_rollback(&mut self) -> Result<(), String> {
        let state = self.run.with(|test| json!(test.live(Kind::AGENT_ROLLOUT, "agent").unwrap().at("/status")));
        let [stable, candidate] = self.run.with(|test| test.templates());
        let service = self.run.with(|test| test.live(Kind::SERVICE, "agent").unwrap());
        let with_old_key = self.with_old_key.lock();
        // If the Service cuts stable off, a rejected candidate keeps serving.
        let is_down = with_old_key.contains(&stable) && fits(&stable, &service);
        let mut rejected = state["rejected"].as_array().into_iter().flatten();
        if let Some(rollout) = self.only_answering.take()
            && is_down
            && rejected.any(|rejected| {
                rejected["rollout"] == rollout && rejected["reason"] == json!(RollbackReason::AnalysisFailed)
            })
        {
            return Err(format!("rollout {rollout} was rolled back, although only its candidate answers"));
        }
        if is_down && !with_old_key.contains(&candidate) && state["active"]["phase"] == "Stepping" {
            self.only_answering = state["active"]["id"].as_str().map(str::to_owned);
        }
        Ok(())
    }

    fn is_served(&mut self) -> bool {
        let (templates, ready) = self.run.with(|test| (test.templates(), test.serving()));
        let service = self.run.with(|test| test.live(Kind::SERVICE, "agent").unwrap());
        let mut with_old_key = self.with_old_key.lock();
        with_old_key.retain(|template| templates.contains(template));
        templates
            .iter()
            .zip(ready)
            .any(|(template, ready)| ready > 0 && !with_old_key.contains(template) && fits(template, &service))
    }
}

fn fits(template: &Value, service: &Object) -> bool {
    template["metadata"]["labels"]["tier"] == service.spec()["selector"]["tier"]
        && template["spec"]["containers"][0]["ports"][0]["containerPort"] == service.spec()["ports"][0]["targetPort"]
}

impl Search for OutageSearch {
    fn trial(&mut self) -> &mut Trial {
        &mut self.run.trial
    }

    fn check(&mut self) -> Result<(), String> {
        self.check_rollback()?;
        let (now, could_serve, guarded) =
            self.run.with(|test| (test.clock.now(), !test.pods_of("agent").contains("bad"), test.condition("Guarded")));
        let reason = guarded.unwrap_or_default()["reason"].take();
        if self.is_served() || !could_serve || reason == "StableCutOff" || reason == "StableNotAnswering" {
            self.silent_since = None;
            return Ok(());
        }
        let since = *self.silent_since.get_or_insert(now);
        if now.duration_since(since) > TIME_TO_NOTICE {
            return Err(format!("no pod has served since {since}, and `Guarded` has the reason {reason}"));
        }
        Ok(())
    }
}
