//! Serin rolls out new versions of AI agents on Kubernetes, step by step, from manifests in git.
//!
//! This page is the architecture: what happens after a push, the words, the modules, and the rules.
//!
//! # After a push
//!
//! In the recommended setup, another tool such as Argo CD, Flux or Helm deploys the app, and Serin
//! follows its Deployment. This is the path of a bad prompt in a ConfigMap, for an agent with
//! `preset: safe` and `follow.revertPaths`:
//!
//! ```text
//!   config branch ──the other tool──► live Deployment (0 replicas) and ConfigMaps
//!     ▲      │                                    │
//!     │      └──fetch──► AgentRuntime ─────────► join ──► apply ──► observe
//!     │                                                               │
//!     │                                                        engine::evaluate    pure
//!     │                                                          │         │
//!     └──push── revert ◄── blame ◄── decision ◄──────────────────┘         └──► Plan
//!                                                                      state, status, pods
//! ```
//!
//! 1. The tool applies the ConfigMap. A watch wakes each agent that reads it
//!    (`controller/reconcile/daemon/wake.rs`), and `Controller::agent` runs one pass
//!    (`controller/reconcile/agent`).
//! 2. `Controller::follow` joins the AgentRuntime from git with the live template and the digests
//!    of the live ConfigMaps (`manifest/workload/followed.rs`). Once these have not changed for 3
//!    seconds, `engine/follow/assess.rs` finds the version `OnTrial`, and notes its commit.
//! 3. `ClusterManifest::of` keeps the proven version in the spec, and puts the new one into an
//!    annotation, as the candidate (`engine/rules/on_edit.rs`).
//!    `controller/reconcile/agent/apply.rs` applies that, after a copy of the ConfigMap
//!    (`controller/reconcile/sync/copies.rs`). Stable keeps its own copy.
//! 4. Everything about the agent is read into a `World`. `serin_engine::evaluate` answers with a
//!    `Plan`, with the decision and the measurements that are due, and with the time of
//!    the next evaluation. `controller/reconcile/agent/carry_out.rs` writes the plan in the order
//!    of `Stage`: first the state, with the commit of step 2. Each pass plans anew.
//! 5. Over several passes, the candidate starts (`engine/rules/start.rs`) behind a closed
//!    readiness gate (`engine/rules/isolation`). Its test runs beside the passes, and the result
//!    wakes the agent (`controller/reconcile/agent/measurements.rs`). The step fails
//!    (`engine/rules/steps`), and stable works (`engine/rules/before_rollback.rs`). The plan
//!    replaces the candidate with a new pod of stable, which passes (`engine/rules/control`). So
//!    `engine/rules/rejection.rs` records the rejection.
//! 6. In the next pass, `engine/rules/decision.rs` returns `Outcome::Reverted`, and `carry_out`
//!    puts that decision into the outbox of the source.
//! 7. `Task::Publish` takes it from there, through `commit.rs` to `followed.rs` in
//!    `controller/reconcile/decisions`. That repeats the search of step 2 on the current tip
//!    (`revert/blame/identify.rs`), and pushes the revert of the whole commit. If anything else can
//!    be the cause (`revert/blame/explain.rs`), or one of its edits is in doubt
//!    (`revert/blame/attribute.rs`), a person gets a pull request, or runs `serin rollback`.
//! 8. With that commit, `assess` finds the version `Reverted`: no decision is due, and the agent is
//!    `Progressing`. The tool deploys the revert, `assess` finds the Deployment `Stable`, and the
//!    agent is `Healthy` (`engine/status/conditions.rs`, `report/health.rs`). The rejection stays.
//!
//! A candidate that passes all steps becomes the proven version, so step 3 puts it into the spec.
//! That needs no commit. `tests/scenarios/followed-*.timeline` show both ends.
//!
//! With `follow.inPlace`, the tool also runs the pods. `engine/rules/in_place.rs` then takes the
//! place of step 5, the plan has no pods, and step 7 always leaves the revert to a person.
//!
//! In the other setups, the version is in Serin's own manifests. `controller/reconcile` fetches the
//! config branch, `manifest` turns its files into valid objects, and `manifest/apply` finds out
//! which of them differ from the cluster. Nothing is joined or blamed: `manifest/decision` turns a
//! promotion or a rollback into an edit of the manifest. That commit is loaded like any other, and
//! only then changes the live spec. `api/workload/properties.rs` compares the setups.
//!
//! # Glossary
//!
//! | Word | Meaning |
//! |---|---|
//! | agent | an AgentRuntime, and the objects that it runs as |
//! | version | the references of an agent, and with `on-edit: rollout-all` also the fields of its pods. With `preset: safe`, it includes its content |
//! | content, copy | what pods get from ConfigMaps, Providers and ToolRegistries in git; an object with one such content, which pods read instead of the original |
//! | followed Deployment | a Deployment with 0 replicas that another tool applies. Its live template and ConfigMaps take the place of those in git |
//! | in place | a followed workload that keeps its pods. Stable is then the last good version, which may not run |
//! | sibling, release check | another workload of the app, such as a worker; the test of what users already get |
//! | `revertPaths` | the files in git that the other tool renders, and that a rollback may restore |
//! | partial release, correction | a version of which the other tool has applied only a part; a commit that waits behind the release that it changes again |
//! | gate | the readiness gate that keeps a candidate pod out of all Services. The analyses that `serin init` writes are the *quality gate* |
//! | stable, candidate | the two versions of an agent: the one in the live `spec`, and the one on trial, from `spec.rollout.candidate` or from an edit in git |
//! | release | one deployed version, with its commits, its outcome and the profile of its responses |
//! | held | a release without traffic that is neither promoted nor rejected, until a fault ends or a person decides (`engine/rules/held.rs`) |
//! | control | one new pod of stable without traffic, which has to pass before a rejection, and before a restart with a changed Secret (`engine/rules/control`) |
//! | takeover | the candidate replaces a stable version that cannot serve, and skips the timed pauses (`engine/input/serving.rs`) |
//! | step, phase | a step is an entry of `spec.rollout.steps`; a phase says where a rollout stands, such as `Promoting` |
//! | kept | a failed candidate that is not rolled back, because stable is broken. It *stands in* if it serves |
//! | promotion, rollback | the two ends of a rollout. A promotion is a commit that gives stable the candidate's version, and the change of the pods that follows. An edit of the spec is already in git, and needs no commit |
//! | unstable | a version whose pods have restarted or lost their readiness, and have not stayed ready long enough since |
//! | rejected | a candidate that failed, or whose promotion was reverted. It starts again only after a person changes it, retries it, or reverts its rollback (`engine/rules/rejection.rs`) |
//! | settled | a candidate that has nothing to roll out, because the spec has or had the same version. Serin removes it with a commit |
//! | proven | a version that stable has run with all its pods, or that has passed a rollout. An edit to a proven version needs no rollout |
//! | trigger | makes a new version on a release channel the candidate |
//! | router, split, cohort | a kind of routes, such as Istio; what its routes say, by weight and by headers; the users who get the candidate |
//! | measurement, verdict | one value of one metric, and what follows from the measurements or their samples. The type `ReleaseVerdict` is that on a whole release |
//! | case | one test conversation with its assertions |
//! | transcript, waiver | all turns of a case with both versions; the tests that a person lets one rejected version skip |
//! | try, finding | with `confirm`, one run of a case; what its tries show, such as broken |
//! | decision | a change that Serin commits to the config branch: a promotion, a rollback, a new candidate, or the removal of a settled one |
//! | desired, delivered weight | the candidate's share of traffic: what the steps ask for, and what reaches available pods |
//! | config branch, status branch | what people write, and what Serin observed |
//! | source | a repository, branch and path that Serin syncs |
//! | manifest, live object | an object in git, and an object in the cluster |
//! | diagnostic | a problem in a manifest, with file and line |
//! | owner | the source that an object belongs to |
//! | reconcile, pass | one run of the controller for one agent, source or branch |
//!
//! # Crates
//!
//! The package `serin` has the binary: [`cli`] has the commands, and `setup` generates the files of
//! `serin init`. The crates in `crates` are internal, and each uses only crates above it. On this
//! page, a path such as `engine/rules` means `crates/engine/src/rules`.
//!
//! | Crate | Contents | Is pure |
//! |---|---|---|
//! | `base` | names and units, Kubernetes objects and commits as plain data, texts for people | yes |
//! | `io` | the clock, TLS, and what HTTP clients share | |
//! | `git` | repositories: fetch, read, commit, push; pull requests, commit statuses and webhooks | |
//! | `api` | the custom resources as typed values | yes |
//! | `workload` | renders the Deployment, the Service and the other objects of an agent | yes |
//! | `measurement` | what the engine asks to measure, and the results | yes |
//! | `manifest` | validates the files of a commit, compares them with live objects, and edits them for a decision | yes |
//! | `engine` | decides what happens next in a rollout, and migrates stored data | yes |
//! | `report` | what people read about agents, and the files of the status branch | yes |
//! | `revert` | renders overlays and charts, finds the commits behind a version, and plans their revert | |
//! | `measure` | takes measurements, and detects the protocol of a running agent | |
//! | `cluster` | the API server, a simulated one, and admission policies | |
//! | `controller` | reconciles, settings, telemetry, the web page and simulations | |
//!
//! `engine`, `revert`, `measure` and `cluster` do not use each other. Only tests use the crates
//! `test-support` and `fuzz`.
//!
//! # Where to look
//!
//! The header of each module answers the questions about its own files.
//!
//! | Question | File |
//! |---|---|
//! | When does a rollout go to its next phase? | `engine/rules/transition.rs` |
//! | Why does a candidate not start? | `engine/rules/start.rs` |
//! | When is a step done, and when does an analysis pass? | `engine/rules/steps` |
//! | How many pods and how much traffic does each version get? | `engine/rules/replicas.rs` and `engine/rules/routes.rs` |
//! | When does stable take the traffic in a rollback? | `engine/rules/rollback.rs` |
//! | How far back does the revert of a followed Deployment go? | `controller/reconcile/decisions/revert_scope.rs` |
//! | Why does a revert wait for the pods of stable? | `engine/revert_target.rs` |
//! | How is an edit of the spec rolled out and reverted? | `engine/rules/on_edit.rs` |
//! | Where does the cause of a rejection come from, and what does `--accept` waive? | `engine/rules/explaining.rs` and `waivers.rs`, then `report/rejection.rs` |
//! | How do people stop Serin without git? | `api/switches.rs`, then `engine/rules/veto.rs` and `suspended` in `engine/engine.rs` |
//! | What does `preset: safe` mean? | `api/preset.rs` |
//! | What does a `workloadRef` add to an agent? | `api/workload/deployment.rs` |
//! | What do a restart and a floating tag mean for a followed Deployment? | `engine/follow/identity.rs`, then `restarts.rs`, `floating_tags.rs` and `pins.rs` in `engine/rules` |
//! | When does a worker fail a release, and when is the running app tested? | `api/siblings.rs`, then `engine/rules/running` |
//! | Which objects around a Deployment cause a warning? | `api/neighbours` |
//! | Which commit has Flux or Argo CD deployed? | `api/deploy_tool/status.rs`, then `controller/reconcile/follow/tool.rs` |
//! | What is that tool doing, and why does it not deploy? | `api/deploy_tool/activity.rs`, then `engine/follow/delivery` |
//! | Which labels and annotations do Serin's objects take from the app? | `api/inherited.rs` |
//! | Where are the answers of failed tests, and why not in git? | `report/transcripts.rs`, then `controller/reconcile/news` |
//! | Which installation may change or prune an object? | `manifest/apply/installation.rs` |
//! | Why does a release have its verdict? | `engine/status/verdict/mod.rs` |
//! | How does a pipeline learn the verdict on its commit? | `report/commit_lookup.rs` and `cli/wait`, and `controller/reconcile/status/tools.rs` for files outside of `revertPaths` |
//! | What differs between canaries and the mode in place? | `api/workload/mode.rs` and `mode_words.rs`, then `engine/rules/in_place.rs` and `engine/status/mode.rs` |
//! | How does Serin read what an earlier release has stored? | `engine/stored` |
//! | Which releases and commits does Serin remember, and which one does a rollback restore? | `engine/state/releases.rs` and `engine/releases.rs`, then `report/releases.rs` |
//! | What do merges and pulls mean for the history of `revertPaths`? | `git/change_search.rs`, then `revert/blame/merges.rs` |
//! | How does stable keep its content, and how is that reverted? | `api/version/content.rs` and `controller/reconcile/sync/copies.rs`; `manifest/decision/content.rs` |
//! | Where does Serin continue after a crash? | `engine/state` |
//! | How does a decision become a commit, and where is it pushed? | `manifest/decision`, then `controller/reconcile/decisions` |
//! | What protects a live agent if its manifest has a typo? | `manifest/assemble` |
//! | What does `serin status` show, and where does it come from? | `engine/status`, then `report/view.rs` |
//! | How does `serin preview` know the future? | `cli/preview/simulate.rs` runs the controller in a `Simulation` |
//! | How do I add a router? | `engine/routing/mod.rs` |
//! | How do I add a metric provider or a conversation protocol? | `api/analysis/metric_providers/mod.rs`; `measure/conversation/protocols/mod.rs` |
//! | How do I add a server that `serin init` detects? | one file in `measure/detection/recipes` |
//! | How do I add a git host? | `git/host/mod.rs` |
//! | How do I add a kind of workload? | `api/workload/mod.rs` |
//! | How do I add a setting of a source? | one field of `SourceOptions` (`controller/settings/options.rs`) or of its `Rules`. `controller/settings/list.rs` declares its flag, and `controller/settings/source.rs` parses it |
//! | How do I add a field to the state? | one field of `RolloutState` (`engine/state/recorded.rs`), and of the AgentRollout CRD. A fixture must store it (`tests/simulations/releases`) |
//! | How do I add a command? | one variant of `Command` (`cli/command.rs`) |
//! | How do I add a field that Omnia's CRD lacks? | `manifest/apply/added_fields.rs` |
//!
//! # Rules
//!
//! * **Decisions are pure functions** of what was observed and the time.
//! * **The rules of the engine do not ask whether an agent is followed,** but how its candidate is
//!   isolated, who owns the objects around it, and where its version comes from. An agent in place
//!   has a state machine of its own, which shares the steps and the rejections.
//! * **A release has one verdict.** The conditions, the commands and the page only present it, and
//!   no decision searches the text of a message.
//! * **Git first:** the live spec of an agent in git changes only after a commit. A rollback moves
//!   the traffic at once and is committed afterwards. Only a followed template comes from the
//!   cluster, and Serin never writes to the objects of its tool.
//! * **The state of a rollout has one home**, the status of its AgentRollout. Everything else in
//!   memory or in a status is derived. If the state is lost, the rollout starts again, and the
//!   status branch supplies the proven and rejected versions (`engine/rules/remembered.rs`). A
//!   followed agent takes its proven version from its stable Deployment instead.
//! * **Traffic only reaches available pods**, and a version loses pods only after its traffic. In
//!   a rollback, the candidate gives up pods earlier if stable needs their room.
//! * **Following ends an outage, or reports it.** If the live template could serve, then a pod
//!   serves, or the agent is `Degraded` with the cause. In the twin tests, recovery takes up to one
//!   pod start and 30 seconds longer than without Serin.
//! * **Following removes the only version that answers only if a person asks**, and reverts no
//!   commit for a step that it has passed.
//! * **A fault stops only its own object, and is shown** after a minute. `Healthy` means that the
//!   agent runs the version of its manifest, or of the Deployment that it follows.
//! * **Stored data has one boundary.** `engine/stored` migrates it, so no rule knows an earlier
//!   format. Data that cannot be read stops its agent, and never becomes a default.
//! * **Each write is safe to repeat.** When nothing changes, Serin writes nothing.
//! * **One Serin writes.** The others wait for its Lease, and each write checks that the Lease is
//!   still held. If two ever write for a moment, `resourceVersion` and git refuse the later write.
//! * **Serin deletes only what it owns**, and never loses a commit of a person: each push is a
//!   fast-forward.
//!
//! Tests enforce the rules: `tests/it/architecture` the purity and size of modules;
//! `tests/it/fault_search` the rules on git, traffic and rejected candidates, while everything
//! fails at random; `tests/scenarios` shows each kind of rollout as a timeline. The directories
//! `releases` check that the stored data of earlier releases still opens.

pub mod cli;
pub mod setup;
