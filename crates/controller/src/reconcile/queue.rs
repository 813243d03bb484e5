//! The work queue: which task runs next, and when.
//!
//! A task is queued once, however often it is woken, and never runs twice at the same time. Tasks
//! carry no data. Each pass reads everything again, so no information is lost.
//!
//! A push that changes ten thousand agents must not delay the rollback of another agent. So tasks
//! have a [`Priority`]. One in four tasks has a low priority even if others are waiting, so that
//! neither priority starves. Passes can hang, for example on an admission webhook that does not
//! answer, so tasks of low priority never use all workers.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

/// How many tasks of high priority run before one of low priority.
const HIGH_IN_A_ROW: u32 = 3;

/// How soon a task runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// The task can wait.
    Low,
    /// Traffic depends on the task, or it is one of few, such as a fetch.
    High,
}

/// A queue of tasks. It has no thread and no clock of its own.
#[derive(Debug)]
pub struct WorkQueue<T> {
    /// The tasks that can run now, in order for each priority.
    ready: BTreeMap<(Priority, u64), T>,
    /// The key of each task in `ready`.
    positions: BTreeMap<T, (Priority, u64)>,
    next_position: u64,
    high_in_a_row: u32,
    running: BTreeMap<T, Priority>,
    low_limit: usize,
    /// Tasks that were woken while they were running.
    again: BTreeMap<T, Priority>,
    timers: BTreeMap<T, (Timestamp, Priority)>,
    timers_by_time: BTreeSet<(Timestamp, T)>,
    /// Tasks that must not run before a time.
    held: BTreeMap<T, Timestamp>,
    /// The time of the last [`Self::take`].
    now: Timestamp,
}

impl<T: Ord + Clone> Default for WorkQueue<T> {
    fn default() -> Self {
        Self {
            ready: BTreeMap::new(),
            positions: BTreeMap::new(),
            next_position: 0,
            high_in_a_row: 0,
            running: BTreeMap::new(),
            low_limit: usize::MAX,
            again: BTreeMap::new(),
            timers: BTreeMap::new(),
            timers_by_time: BTreeSet::new(),
            held: BTreeMap::new(),
            now: Timestamp::MIN,
        }
    }
}

impl<T: Ord + Clone> WorkQueue<T> {
    /// Sets how many tasks of low priority may run at the same time. At least one may.
    pub(crate) fn limit_low(&mut self, limit: usize) {
        self.low_limit = limit.max(1);
    }

    /// Queues a task with low priority.
    pub fn wake(&mut self, task: T) {
        self.wake_with(Priority::Low, task);
    }

    /// Queues a task. A queued task keeps its place, unless `priority` is higher than before.
    pub(crate) fn wake_with(&mut self, priority: Priority, task: T) {
        if self.running.contains_key(&task) {
            let again = self.again.entry(task).or_insert(priority);
            *again = priority.max(*again);
            return;
        }
        if let Some(position) = self.positions.get(&task).copied() {
            if position.0 >= priority {
                return;
            }
            self.ready.remove(&position);
        }
        let position = (priority, self.next_position);
        self.next_position += 1;
        self.ready.insert(position, task.clone());
        self.positions.insert(task, position);
    }

    /// Queues a task for a time, then with high priority.
    pub(crate) fn wake_at(&mut self, task: T, at: Timestamp) {
        self.wake_at_with(Priority::High, task, at);
    }

    /// Queues a task for a time. If it has an earlier timer, that one stays.
    pub(crate) fn wake_at_with(&mut self, priority: Priority, task: T, at: Timestamp) {
        match self.timers.get_mut(&task) {
            Some((earlier, known)) if *earlier <= at => *known = priority.max(*known),
            _ => {
                if let Some((later, _)) = self.timers.insert(task.clone(), (at, priority)) {
                    self.timers_by_time.remove(&(later, task.clone()));
                }
                self.timers_by_time.insert((at, task));
            }
        }
    }

    /// Queues a task for `until`, and does not run it earlier even if it is woken.
    pub(crate) fn hold(&mut self, priority: Priority, task: T, until: Timestamp) {
        self.held.insert(task.clone(), until);
        self.wake_at_with(priority, task, until);
    }

    /// Takes the next task to run. The caller reports its end with [`Self::done`].
    pub fn take(&mut self, now: Timestamp) -> Option<T> {
        self.adjust_to_clock(now);
        while self.next_due().is_some_and(|due| due <= now) {
            let Some((_, task)) = self.timers_by_time.pop_first() else { break };
            if let Some((_, priority)) = self.timers.remove(&task) {
                self.wake_with(priority, task);
            }
        }
        loop {
            let (task, priority) = self.next_ready()?;
            if let Some(until) = self.held.remove(&task).filter(|until| *until > now) {
                self.held.insert(task.clone(), until);
                self.wake_at_with(priority, task, until);
                continue;
            }
            self.running.insert(task.clone(), priority);
            return Some(task);
        }
    }

    /// Moves all times back if the clock was set back. Otherwise a retry that is due in a second
    /// would wait for an hour.
    fn adjust_to_clock(&mut self, now: Timestamp) {
        let before = std::mem::replace(&mut self.now, now);
        if before <= now {
            return;
        }
        let back = before.duration_since(now);
        let earlier = |at: Timestamp| at.checked_sub(back).unwrap_or(Timestamp::MIN);
        self.held.values_mut().for_each(|at| *at = earlier(*at));
        self.timers.values_mut().for_each(|(at, _)| *at = earlier(*at));
        self.timers_by_time = self.timers.iter().map(|(task, (at, _))| (*at, task.clone())).collect();
    }

    fn next_ready(&mut self) -> Option<(T, Priority)> {
        let order = if self.high_in_a_row < HIGH_IN_A_ROW {
            [Priority::High, Priority::Low]
        } else {
            [Priority::Low, Priority::High]
        };
        let running_low = self.running.values().filter(|priority| **priority == Priority::Low).count();
        let may_run = |priority: &Priority| *priority == Priority::High || running_low < self.low_limit;
        let first = |priority: Priority| {
            let (position, _) = self.ready.range((priority, 0)..=(priority, u64::MAX)).next()?;
            Some(*position)
        };
        let position = order.into_iter().filter(may_run).find_map(first)?;
        let task = self.ready.remove(&position)?;
        self.positions.remove(&task);
        let (priority, _) = position;
        self.high_in_a_row = if priority == Priority::High { self.high_in_a_row.saturating_add(1) } else { 0 };
        Some((task, priority))
    }

    /// Reports that a task has ended.
    pub fn done(&mut self, task: &T) {
        self.running.remove(task);
        if let Some(priority) = self.again.remove(task) {
            self.wake_with(priority, task.clone());
        }
    }

    /// When the next timer fires.
    pub(crate) fn next_due(&self) -> Option<Timestamp> {
        self.timers_by_time.first().map(|(at, _)| *at)
    }

    /// How many tasks could run now, without those that are running.
    pub(crate) fn depth(&self) -> usize {
        self.ready.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// Takes all tasks that can run.
    fn take_all<T: Ord + Clone>(queue: &mut WorkQueue<T>, second: i64) -> Vec<T> {
        std::iter::from_fn(|| queue.take(at(second))).collect()
    }

    #[test]
    fn a_task_that_is_woken_twice_runs_once() {
        let mut queue = WorkQueue::default();
        ["a", "a", "b"].into_iter().for_each(|task| queue.wake(task));
        assert_eq!(take_all(&mut queue, 0), ["a", "b"]);
    }

    #[test]
    fn a_held_task_runs_at_its_time_and_not_earlier() {
        let mut queue = WorkQueue::default();
        queue.hold(Priority::High, "a", at(10));
        queue.wake("a");
        queue.wake_at("a", at(5));
        assert_eq!((queue.take(at(0)), queue.take(at(5))), (None, None));
        assert_eq!(queue.next_due(), Some(at(10)));
        assert_eq!(take_all(&mut queue, 10), ["a"]);
        queue.done(&"a");
        queue.wake("a");
        assert_eq!(queue.take(at(10)), Some("a"));
    }

    #[test]
    fn setting_the_clock_back_does_not_delay_a_timer() {
        let mut queue = WorkQueue::default();
        assert_eq!(queue.take(at(10_000)), None);
        queue.wake_at("a", at(10_005));
        queue.hold(Priority::High, "b", at(10_010));
        assert_eq!(queue.take(at(6_400)), None);
        assert_eq!(queue.next_due(), Some(at(6_405)));
        assert_eq!(take_all(&mut queue, 6_405), ["a"]);
        assert_eq!(queue.take(at(6_410)), Some("b"));
    }

    #[test]
    fn a_task_that_is_woken_while_it_runs_runs_again_afterwards() {
        let mut queue = WorkQueue::default();
        queue.wake("a");
        assert_eq!(queue.take(at(0)), Some("a"));
        queue.wake("b");
        queue.wake("a");
        queue.wake_with(Priority::High, "a");
        queue.wake("a");
        assert_eq!(queue.take(at(0)), Some("b"));
        assert_eq!(queue.take(at(0)), None);
        queue.done(&"a");
        assert_eq!(take_all(&mut queue, 0), ["a"]);
    }

    #[test]
    fn tasks_of_high_priority_overtake_others_and_do_not_starve_them() {
        let mut queue = WorkQueue::default();
        (0..8).for_each(|task| queue.wake(task));
        queue.wake_with(Priority::High, 100);
        // A queued task can get a higher priority, and keeps it.
        queue.wake_with(Priority::High, 7);
        queue.wake(7);
        assert_eq!(queue.depth(), 9);
        (101..106).for_each(|task| queue.wake_with(Priority::High, task));
        assert_eq!(take_all(&mut queue, 0), [100, 7, 101, 0, 102, 103, 104, 1, 105, 2, 3, 4, 5, 6]);
    }

    #[test]
    fn tasks_of_low_priority_never_use_all_workers() {
        let mut queue = WorkQueue::default();
        queue.limit_low(2);
        (0..4).for_each(|task| queue.wake(task));
        assert_eq!(take_all(&mut queue, 0), [0, 1]);
        queue.wake_with(Priority::High, 100);
        assert_eq!(take_all(&mut queue, 0), [100]);
        queue.done(&100);
        assert_eq!(queue.take(at(0)), None);
        queue.done(&0);
        assert_eq!(take_all(&mut queue, 0), [2]);
    }

    #[test]
    fn a_timer_keeps_the_highest_priority_and_the_earliest_time() {
        let mut queue = WorkQueue::default();
        queue.wake_at_with(Priority::Low, "retry", at(5));
        queue.wake_at("timer", at(5));
        queue.wake("a");
        assert_eq!(take_all(&mut queue, 5), ["timer", "a", "retry"]);
        queue.wake_at("b", at(10));
        queue.wake_at_with(Priority::Low, "b", at(6));
        queue.wake_at("b", at(20));
        queue.wake("c");
        assert_eq!(queue.next_due(), Some(at(6)));
        assert_eq!(take_all(&mut queue, 6), ["b", "c"]);
        assert_eq!(queue.next_due(), None);
    }
}
