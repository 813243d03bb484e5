//! The rules: what happens next in a rollout, and how many pods and how much traffic each version
//! gets.
//!
//! | Question | File |
//! |---|---|
//! | When does a rollout go to its next phase? What if the spec changes? | `transition` |
//! | Why does a candidate not start? | `start`, `after` and `compared_values` for staging, `pack_content`, `rejection`, `settled` |
//! | When does a new pack version become the candidate? | `trigger` |
//! | What does a freeze, an outage of git or an undeployed revert hold? | `start`, `blocked` |
//! | How do an abort and a `git revert` stop a rollout? | `veto` |
//! | Which steps does a hotfix or a takeover skip? | `step_selection` |
//! | Does stable still answer? Do a first version and the rest of a release pass? | `running` |
//! | How is a workload tested in place? | `in_place` |
//! | When do the pods of a followed Deployment restart? | `restarts`, `control/restart` |
//! | Which image does a tag such as `latest` stand for? | `floating_tags`, `pins` |
//! | When is a step done? | `steps`, with one file for each kind |
//! | When does an analysis pass? | `steps/analysis`, `background`, `measuring`, `judging`, `conversations` |
//! | Why has a metric failed, and what can a person waive? | `explaining`, `waivers` |
//! | What has no analysis checked? | `gaps` |
//! | What if a metric has no value for a long time? | `unmeasured` |
//! | Does an analysis go on after a restart without git? | `known_template` |
//! | What if pods fail, do not start, or have no room? | `pods`, then `steps/pods` |
//! | How is an edit of the spec rolled out and reverted? | `on_edit` |
//! | Which change is committed? | `decision` |
//! | How many pods and how much traffic does each version get? | `replicas`, `routes`, `draining` |
//! | What proves a version broken, and when is it held instead? | `pods/broken`, `before_rollback`, `control`, then `held` |
//! | Which changes need a review? What do the logs show? | `review` |
//! | When does stable take the traffic back? | `rollback` |
//! | Why does no user reach a candidate during its tests? | `isolation` |
//! | What ends each wait? What replaces a stuck promotion? | `wait_end`, `standstill`, then `inherited` |
//! | Which versions count as proven after the state was lost? | `remembered` |
//! | How is an outcome told at least once? | `untold` |
//! | What does a rule return, and what does an agent wait for? | `outcome`, `waiting` |

mod after;
mod background;
mod before_rollback;
pub mod compared_values;
pub(crate) mod control;
pub mod conversations;
pub(crate) mod decision;
pub(crate) mod draining;
mod explaining;
pub(crate) mod floating_tags;
pub(crate) mod gaps;
pub(crate) mod held;
pub(crate) mod blocked;
pub(crate) mod in_place;
pub(crate) mod inherited;
pub mod step_selection;
pub(crate) mod isolation;
pub mod judging;
pub mod known_template;
mod measuring;
pub mod on_edit;
pub(crate) mod outcome;
pub(crate) mod pack_content;
pub(crate) mod pins;
pub mod pods;
mod rejection;
pub mod remembered;
pub(crate) mod replicas;
pub(crate) mod restarts;
pub(crate) mod review;
pub(crate) mod rollback;
pub(crate) mod routes;
pub(crate) mod running;
mod settled;
mod standstill;
mod start;
pub(crate) mod steps;
pub(crate) mod transition;
mod trigger;
mod unmeasured;
mod untold;
mod veto;
mod wait_end;
mod waivers;
pub mod waiting;
