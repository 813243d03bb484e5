//! Serin rolls out new versions of AI agents on Kubernetes, step by step, from manifests in git.
//!
//! This page is the architecture: what happens after a push, the words, the modules, and the rules.
//!
//! # After a push
//!
//! ```text
//!   config branch ──fetch──► manifest ──► apply ──► cluster           the spec as in git
//!        ▲                                             │
//!        │                                          observe
//!        │                                             ▼
//!        │                                      rollout::World
//!        │                                             │
//!        │                                     rollout::evaluate      a pure function
//!        │                                        │         │
//!        └──push── decision ◄─────────────────────┘         └──► Plan ──► cluster
//!                  promotion, rollback                 state, status, pods
//! ```
//!
//! 1. [`reconcile`] fetches the config branch. [`manifest`] turns its files into valid objects, and
//!    [`apply`] finds out which of them differ from the cluster.
//! 2. A changed AgentRuntime is applied. Then everything about this agent is read into a
//!    [`rollout::World`].
//! 3. [`rollout::evaluate`] answers with a [`rollout::Plan`], with the decision and the
//!    measurements that are due, and with the time of the next evaluation.
//! 4. [`reconcile`] carries out the plan in the order of [`rollout::Stage`]. The state of the
//!    rollout is written first. An error ends the plan, and the next evaluation starts anew.
//! 5. [`decision`] turns a promotion or a rollback into an edit of the manifest, and [`reconcile`]
//!    pushes it as a commit. That commit is fetched like any other, and only then changes the
//!    live spec.
//!
//! # Glossary
//!
//! | Word | Meaning |
//! |---|---|
//! | agent | an AgentRuntime, and the objects that it runs as |
//! | version | the references of an agent, and with `on-edit: rollout-all` also the fields of its pods |
//! | stable, candidate | the two versions of an agent: the one in the live `spec`, and the one on trial, from `spec.rollout.candidate` or from an edit in git |
//! | step, phase | a step is an entry of `spec.rollout.steps`; a phase says where a rollout stands, such as `Promoting` |
//! | promotion, rollback | the two ends of a rollout. A promotion is a commit that gives stable the candidate's version, and the change of the pods that follows. An edit of the spec is already in git, and needs no commit |
//! | unstable | a version whose pods have restarted or lost their readiness, and have not stayed ready long enough since |
//! | rejected | a candidate that failed, or whose promotion was reverted. It starts again only after a person changes it, or removes it and adds it again |
//! | settled | a candidate that equals the spec, or did before the spec changed. Serin removes it with a commit |
//! | proven | versions that stable ran with all its pods, or that passed a rollout. An edit of the spec to others can be a rollout |
//! | trigger | makes a new version on a release channel the candidate |
//! | router, split, cohort | a kind of routes, such as Istio; what its routes say, by weight and by headers; the users who get the candidate |
//! | measurement, verdict | one value of one metric, and what follows from the measurements or their samples |
//! | case | one test conversation with its assertions |
//! | decision | a change that Serin commits to the config branch: a promotion, a rollback, a new candidate, or the removal of a settled one |
//! | desired, delivered weight | the candidate's share of traffic: what the steps ask for, and what reaches available pods |
//! | config branch, status branch | what people write, and what Serin observed |
//! | source | a repository, branch and path that Serin follows |
//! | manifest, live object | an object in git, and an object in the cluster |
//! | diagnostic | a problem in a manifest, with file and line |
//! | owner | the source that an object belongs to |
//! | reconcile, pass | one run of the controller for one agent, source or branch |
//!
//! # Modules
//!
//! A module uses only modules above it.
//!
//! | Module | Contents |
//! |---|---|
//! | [`ids`], [`chain`], [`clock`] | names and units, printed errors, the time |
//! | [`encoding`], [`characters`] | UTF-8 and UTF-16 files, invisible and look-alike characters |
//! | [`spelling`], [`text`] | "did you mean" for misspelt names, texts for people |
//! | [`tls`], [`http`] | verifies the certificates of servers; what HTTP clients share |
//! | [`object`], [`packed`] | Kubernetes objects as plain data |
//! | [`git`] | repositories: fetch, read, commit, push |
//! | [`api`] | the custom resources as typed values |
//! | [`manifest`] | validates the files of a commit |
//! | [`apply`] | compares manifests with live objects |
//! | [`workload`] | renders the Deployment, the Service and the other objects of an agent |
//! | [`decision`] | edits the manifest for a promotion, a rollback or a new candidate, and writes the commit message |
//! | [`kustomize`] | builds an overlay, and writes edits back to it |
//! | [`rollout`] | the engine: decides what happens next in a rollout |
//! | [`git_host`], [`notification`] | pull requests and commit statuses; messages to chats and webhooks |
//! | [`report`], [`status_branch`] | what people read about agents, and its files in git |
//! | [`measure`] | takes the measurements of RolloutAnalysis templates |
//! | [`cluster`] | the API server, and a simulated one |
//! | [`policy`] | evaluates ValidatingAdmissionPolicies as the API server does |
//! | [`settings`], [`telemetry`], [`web`] | flags and config files, logs and metrics, HTTP endpoints |
//! | [`ui`] | the read-only web page |
//! | [`reconcile`] | reads, lets the modules above decide, and writes |
//! | [`simulation`] | runs [`reconcile`] with a simulated cluster, repository and clock |
//! | [`cli`] | the commands |
//!
//! `released` has public types of earlier releases whose successors have grown. Other modules only
//! re-export them.
//!
//! # Where to look
//!
//! | Question | File |
//! |---|---|
//! | Why does a candidate not start, for example a rejected one? | `rollout/start.rs` |
//! | Which fields make a version, and when are two the same? | `api/version` |
//! | What is known about a version: proven, rejected, promoted? | `rollout/known_versions.rs` |
//! | What is a valid prompt pack? | `manifest/pack/fields.yaml`, and `rollout/pack_content.rs` for a candidate |
//! | Why does a trigger not roll out a new version? | `rollout/trigger.rs` |
//! | When does a rollout go to its next phase? | `rollout/transition.rs` |
//! | What happens if a person edits the spec during a rollout? | `rollout/transition.rs` |
//! | How is an edit of the spec rolled out and reverted? | `rollout/on_edit.rs` |
//! | Where does Serin continue after a crash? | `rollout/state.rs`: the state in the status of the AgentRollout. `rollout/pods/record.rs` has the part about pods |
//! | What protects a live agent if its manifest has a typo? | `manifest/assemble.rs` |
//! | When does an analysis pass? | `rollout/steps/analysis.rs`, and `rollout/background.rs` for the whole rollout |
//! | When do samples decide a verdict? | `api/verdict` |
//! | What does a test conversation check, and when is it an error? | `api/conversation`, and `measure/conversation/runner.rs` |
//! | Why does no user reach a candidate during its tests? | `rollout/isolation.rs` |
//! | What if a rollback returns to an object that was deleted? | `apply/objects_in_use.rs`, then `decision/lost_objects.rs` |
//! | Which file of an overlay gets a decision? | `kustomize/write_back.rs` |
//! | Why does production wait for staging? | `rollout/after.rs` |
//! | When is an answer of Prometheus partial? | `measure/prometheus.rs` |
//! | How do routes split the traffic? | `rollout/routes.rs`, then `rollout/routing/istio` or `rollout/routing/gateway` |
//! | Which users get the candidate? | `api/split.rs` |
//! | What does a new kind of step need? | `rollout/steps/mod.rs` |
//! | What does a container of the user get? | `workload/standalone.rs` |
//! | What if the installed CRD lacks a field of Serin? | `apply/added_fields.rs` |
//! | Why does an upgrade of Serin replace no pod? | `rollout/earlier_template.rs` and `workload/earlier_templates.rs` |
//! | What still works as in the build c76c927? | `report/deprecated.rs` |
//! | How do an autoscaler and a rollout share the pods? | `rollout/scaling.rs` |
//! | What does a new way to deliver weight need? | `rollout/routing/mod.rs` |
//! | Why does a policy deny an agent? | `policy/review.rs` |
//! | What does a new kind of decision need? | `decision/mod.rs` |
//! | How does a decision become a pull request? | `reconcile/requests/mod.rs` |
//! | How is an outcome told at least once? | `rollout/untold.rs` and `reconcile/telling/mod.rs` |
//! | What is the result of a commit? | `report/commit_result.rs` |
//! | What happens if somebody edits a prompt in place? | `apply/packs_in_use.rs` |
//! | What does a freeze hold? | `rollout/freeze.rs` |
//! | Who manages an agent in a cluster with the Omnia operator? | `rollout/omnia_operator.rs` |
//! | What if two clusters decide about the same manifests? | `reconcile/status/other_clusters.rs` |
//! | Whose commits are applied? | `git/signature.rs` and `git/remote.rs` |
//! | What notices a change made with `kubectl edit`? | `reconcile/daemon/wake.rs`. Then `rollout/workloads.rs` restores the objects of an agent, and `reconcile/sync/apply_manifest.rs` those in git |
//! | Who is told about a promotion or a rollback? | `reconcile/news/mod.rs` |
//! | How does a person learn that something fails? | `reconcile/failures.rs`, and `rollout/pods/missing.rs` for pods |
//! | What if the pods of a candidate fail after they were ready? | `rollout/pods/stability.rs`, then `rollout/steps/pods.rs` |
//! | When does stable take the traffic in a rollback? | `rollout/rollback.rs` |
//! | What happens after a restore? | `rollout/adoption.rs`, and `cluster/api_server/watch.rs` for etcd |
//! | Which fields of other tools does an apply remove? | `apply/earlier_managers.rs` |
//! | Who wins if two sources contain the same object? | `apply/ownership.rs` |
//! | Who may move a rollout forward? | `rollout/state.rs`, `apply/protected_fields.rs`, `apply/trust.rs`, and `is_synced` in `rollout/context.rs` |
//! | Where do the messages of `serin status` come from? | `rollout/waiting.rs` and `rollout/report.rs`. `report/view.rs` puts them together |
//! | Where does the web page get its data? | `ui/read/mod.rs`. `report/outlook.rs` makes its first line, and `report/change` the diff |
//! | How does `serin status` know that a push is not applied? | `reconcile/source/status.rs` |
//! | What happens if somebody pushes at the same time as Serin? | `reconcile/decisions/mod.rs` |
//! | How does another replica of Serin take over? | `reconcile/leader/mod.rs` |
//! | With whose rights does Serin write an object? | `reconcile/source/all.rs` |
//! | How does `serin preview` know the future? | `cli/preview/simulate.rs` runs the controller in a [`simulation`] |
//! | What happens if the settings file changes? | `cli/run/reload.rs` |
//!
//! # Rules
//!
//! * **Decisions are pure functions** of what was observed and the time.
//! * **Git first:** the live spec of an agent in git changes only after a commit. A rollback moves
//!   the traffic at once and is committed afterwards.
//! * **The state of a rollout has one home**, the status of its AgentRollout. Everything else in
//!   memory or in a status is derived. If the state is lost, the rollout starts again, and the
//!   status branch supplies the proven and rejected versions (`rollout/remembered.rs`).
//! * **Traffic only reaches available pods**, and a version loses pods only after its traffic. In
//!   a rollback, the candidate gives up pods earlier if stable needs their room.
//! * **A fault stops only its own object, and is shown** after a minute. `Healthy` means that the
//!   agent runs as git says.
//! * **Each write is safe to repeat.** When nothing changes, Serin writes nothing.
//! * **One Serin writes.** The others wait for its Lease, and each write checks that the Lease is
//!   still held. If two ever write for a moment, `resourceVersion` and git refuse the later write.
//! * **Serin deletes only what it owns**, and never loses a commit of a person: each push is a
//!   fast-forward.
//!
//! Tests enforce the rules: `tests/it/architecture.rs` the purity, direction and size of modules;
//! `tests/it/fault_search` the rules on git, traffic and rejected candidates, while everything
//! fails at random; `tests/scenarios` shows each kind of rollout as a timeline. `tests/it/releases`
//! checks that the data and the programs of earlier releases still work.

#![cfg_attr(test, expect(clippy::disallowed_methods, reason = "tests read the git objects that they have written"))]

pub mod ids;
pub mod chain;
pub mod clock;
pub mod object;
pub mod packed;
pub mod encoding;
pub mod characters;
pub mod spelling;
pub mod text;
pub mod tls;
pub mod http;

pub mod git;
pub mod api;
pub mod manifest;
pub mod apply;
pub mod workload;
pub mod decision;
pub mod kustomize;
pub mod rollout;
pub mod git_host;
pub mod notification;
pub mod report;
pub mod status_branch;
pub mod measure;

pub mod cluster;
pub mod policy;
pub mod settings;
pub mod telemetry;
pub mod web;
pub mod ui;
pub mod reconcile;
pub mod simulation;
pub mod cli;

mod released;
