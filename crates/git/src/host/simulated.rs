//! A git host for a simulated repository. It squashes what it merges.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use jiff::Timestamp;
use parking_lot::Mutex;

use super::api::last_line;
use super::{CommitStatus, GitHost, HostError, HostFault, MergeMethod, MergeObstacle, PullRequest, RequestState};
use crate::simulated::SimulatedRepository;
use serin_base::commit::RequestText;
use serin_base::ids::{BranchName, CommitSha};
use serin_io::clock::Clock;

/// The fault of one call, and whether the call has its effect before it.
pub type HostFaults = Box<dyn FnMut() -> Option<(HostFault, bool)> + Send>;

/// The HTTP status with which a commit status is refused.
type StatusRefusals = Box<dyn FnMut(&CommitStatus) -> Option<u16> + Send>;

/// A pull request with all that the host knows about it.
#[derive(Clone, Debug)]
pub struct SimulatedRequest {
    /// What Serin sees.
    pub request: PullRequest,
    /// The title and the description.
    pub text: RequestText,
    /// Whether its reviews and checks allow a merge.
    pub is_approved: bool,
    /// The commit of its merge.
    pub(crate) merged_as: Option<CommitSha>,
    pub comments: Vec<String>,
}

/// A git host. Its own methods are what people do on its pages.
pub struct SimulatedHost {
    repository: SimulatedRepository,
    base: BranchName,
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    requests: Vec<SimulatedRequest>,
    statuses: BTreeMap<CommitSha, CommitStatus>,
    faults: Option<HostFaults>,
    /// When Serin has called, and whether to write.
    calls: Vec<(Timestamp, bool)>,
    requires_tip: bool,
    status_refusals: Option<StatusRefusals>,
    /// The requests whose merge it has checked, each with the tip. `None`: it knows at once.
    checked: Option<BTreeSet<(u64, Option<CommitSha>)>>,
}

impl SimulatedHost {
    /// A host whose pull requests go into `base`.
    pub fn new(repository: SimulatedRepository, base: BranchName, clock: Arc<dyn Clock>) -> Self {
        Self { repository, base, clock, state: Mutex::default() }
    }

    /// Calls `faults` for each call of Serin. `None` ends them.
    pub fn inject_faults(&self, faults: Option<HostFaults>) {
        self.state.lock().faults = faults;
    }

    /// From now on, only branches on the tip of the base can be merged.
    pub fn require_tip(&self) {
        self.state.lock().requires_tip = true;
    }

    /// From now on, the first question about a merge into a new tip gets no answer.
    pub fn check_in_background(&self) {
        self.state.lock().checked = Some(BTreeSet::new());
    }

    pub fn refuse_statuses(&self, refusals: StatusRefusals) {
        self.state.lock().status_refusals = Some(refusals);
    }

    /// All pull requests, oldest first.
    pub fn requests(&self) -> Vec<SimulatedRequest> {
        let mut state = self.state.lock();
        for SimulatedRequest { request, .. } in state.requests.iter_mut() {
            request.head = self.repository.tip(&request.branch).unwrap_or_else(|| request.head.clone());
        }
        state.requests.clone()
    }

    /// The last status of a commit.
    pub fn status(&self, commit: &CommitSha) -> Option<CommitStatus> {
        self.state.lock().statuses.get(commit).cloned()
    }

    /// When Serin has called, and whether to write.
    pub fn calls(&self) -> Vec<(Timestamp, bool)> {
        self.state.lock().calls.clone()
    }

    /// Opens a pull request. `None`: the branch is missing, or has an open one.
    pub fn open(&self, branch: &BranchName, text: &RequestText) -> Option<PullRequest> {
        let (head, mut state) = (self.repository.tip(branch)?, self.state.lock());
        if state.requests.iter().any(|it| it.request.branch == *branch && it.request.state == RequestState::Open) {
            return None;
        }
        let number = state.requests.len() as u64 + 1;
        let (url, last_line) = (format!("https://git.example/pulls/{number}"), last_line(&text.body));
        let request = PullRequest { number, url, branch: branch.clone(), head, state: RequestState::Open, last_line };
        let (text, comments) = (text.clone(), Vec::new());
        let new = SimulatedRequest { request: request.clone(), text, is_approved: false, merged_as: None, comments };
        state.requests.push(new);
        Some(request)
    }

    /// Approves a pull request.
    pub fn approve(&self, number: u64) {
        self.change(number, |request| request.is_approved = true);
    }

    /// Closes a pull request, if it is open.
    pub fn close(&self, number: u64) {
        self.change(number, |SimulatedRequest { request, .. }| {
            request.state = if request.state == RequestState::Open { RequestState::Closed } else { request.state };
        });
    }

    /// Merges a pull request as this person, with its title as the message unless there is one.
    ///
    /// # Errors
    /// If it is not open, or a file has changed on both branches.
    pub fn squash(&self, number: u64, person: &str, message: Option<&str>) -> Result<CommitSha, MergeObstacle> {
        let obstacle = |why: &str| MergeObstacle::Other(why.to_owned());
        let open = self.change(number, |it| it.clone()).filter(|it| it.request.state == RequestState::Open);
        let SimulatedRequest { request, text, .. } = open.ok_or_else(|| obstacle("not open"))?;
        let [own, base] = [&request.branch, &self.base].map(|branch| self.repository.log(branch));
        let common = own.iter().find(|commit| base.iter().any(|other| other.sha == commit.sha));
        let (Some(common), Some(head), Some(tip)) = (common, own.first(), base.first()) else {
            return Err(obstacle("no common commit"));
        };
        if self.state.lock().requires_tip && common.sha != tip.sha {
            return Err(MergeObstacle::Behind);
        }
        let [edits, others] = [head, tip].map(|last| self.repository.edits_between(&common.sha, &last.sha));
        if edits.keys().any(|path| others.contains_key(path)) {
            return Err(obstacle("conflict"));
        }
        let commit = self.repository.person(person).commit(&self.base, edits, message.unwrap_or(&text.title));
        self.change(number, |it| (it.request.state, it.merged_as) = (RequestState::Merged, Some(commit.clone())));
        Ok(commit)
    }

    fn change<T>(&self, number: u64, change: impl FnOnce(&mut SimulatedRequest) -> T) -> Option<T> {
        self.state.lock().requests.iter_mut().find(|it| it.request.number == number).map(change)
    }

    /// Runs a call of Serin. `work` returns `None` to refuse it.
    fn call<T>(&self, is_write: bool, work: impl FnOnce() -> Option<T>) -> Result<T, HostError> {
        let mut state = self.state.lock();
        state.calls.push((self.clock.now(), is_write));
        let fault = state.faults.as_mut().and_then(|faults| faults());
        drop(state);
        let error = |fault| HostError { fault, why: format!("the git host fails: {fault:?}") };
        match fault {
            None => work().ok_or_else(|| error(HostFault::Refused(422))),
            Some((fault, has_effect)) => {
                has_effect.then(work);
                Err(error(fault))
            }
        }
    }
}

#[async_trait]
impl GitHost for SimulatedHost {
    async fn may_push(&self, _: &BranchName) -> Result<Option<bool>, HostError> {
        Ok(None)
    }

    async fn open_requests(&self, _: &BranchName) -> Result<Vec<PullRequest>, HostError> {
        let all = self.call(false, || Some(self.requests()))?.into_iter().map(|it| it.request);
        Ok(all.filter(|request| request.state == RequestState::Open).collect())
    }

    async fn find_request(&self, branch: &BranchName, _: &BranchName) -> Result<Option<PullRequest>, HostError> {
        let last = |state: &State| state.requests.iter().rfind(|it| it.request.branch == *branch).cloned();
        let found = self.call(false, || Some(last(&self.state.lock())))?.map(|it| it.request);
        Ok(found.map(|it| PullRequest { head: self.repository.tip(branch).unwrap_or(it.head), ..it }))
    }

    async fn open_request(
        &self,
        branch: &BranchName,
        _: &BranchName,
        text: &RequestText,
    ) -> Result<PullRequest, HostError> {
        self.call(true, || self.open(branch, text))
    }

    async fn close_request(&self, number: u64, body: &str) -> Result<(), HostError> {
        self.call(true, || {
            self.close(number);
            self.change(number, |it| (it.text.body, it.request.last_line) = (body.to_owned(), last_line(body)))
        })
    }

    async fn merge_obstacle(&self, number: u64) -> Result<Option<MergeObstacle>, HostError> {
        let is_approved = self.call(false, || self.change(number, |it| it.is_approved))?;
        let tip = self.repository.tip(&self.base);
        if self.state.lock().checked.as_mut().is_some_and(|checked| checked.insert((number, tip))) {
            return Ok(Some(MergeObstacle::undecided()));
        }
        Ok((!is_approved).then(|| MergeObstacle::Other("a review is missing".to_owned())))
    }

    async fn merge(
        &self,
        number: u64,
        head: &CommitSha,
        _: MergeMethod,
        RequestText { title, body }: &RequestText,
    ) -> Result<Option<MergeObstacle>, HostError> {
        self.call(true, || {
            let branch = self.change(number, |it| it.request.branch.clone())?;
            if self.repository.tip(&branch).as_ref() != Some(head) {
                return Some(Some(MergeObstacle::Other("the head has moved".to_owned())));
            }
            Some(self.squash(number, "Serin", Some(&format!("{title}\n\n{body}"))).err())
        })
    }

    async fn set_status(&self, commit: &CommitSha, status: &CommitStatus) -> Result<(), HostError> {
        if let Some(code) = self.state.lock().status_refusals.as_mut().and_then(|refusals| refusals(status)) {
            return Err(HostError { fault: HostFault::Refused(code), why: "the status is refused".to_owned() });
        }
        self.call(true, || Some(self.state.lock().statuses.insert(commit.clone(), status.clone()))).map(drop)
    }

    async fn request_of(&self, commit: &CommitSha) -> Result<Option<u64>, HostError> {
        let all = self.call(false, || Some(self.requests()))?;
        Ok(all.iter().find(|it| it.merged_as.as_ref() == Some(commit)).map(|it| it.request.number))
    }

    async fn comments(&self, number: u64) -> Result<Vec<(u64, String)>, HostError> {
        self.call(false, || self.change(number, |it| (0..).zip(it.comments.clone()).collect()))
    }

    async fn write_comment(&self, number: u64, id: Option<u64>, text: &str) -> Result<u64, HostError> {
        let write = |SimulatedRequest { comments, .. }: &mut SimulatedRequest| {
            let id = id.unwrap_or_else(|| {
                comments.push(String::new());
                comments.len() as u64 - 1
            });
            text.clone_into(comments.get_mut(usize::try_from(id).ok()?)?);
            Some(id)
        };
        self.call(true, || self.change(number, write)?)
    }
}
