//! When each pod has to be processed again, because only time has changed something. One timer serves all pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bosun_host::WallTime;
use chrono::TimeDelta;

/// If the clock was set back by less than this and the time since the last look, pods are processed later by as much.
const SET_BACK: TimeDelta = TimeDelta::seconds(1);

/// Pods, sorted by the time at which they are due.
#[derive(Debug, Default)]
pub(crate) struct RequeueTimes {
    by_time: BTreeSet<(WallTime, Arc<str>)>,
    by_pod: BTreeMap<Arc<str>, WallTime>,
    /// When pods were last taken.
    taken_at: Option<WallTime>,
}

impl RequeueTimes {
    /// Sets or clears the pod's time.
    pub(crate) fn set(&mut self, uid: &Arc<str>, time: Option<WallTime>) {
        let before = match time {
            Some(time) => self.by_pod.insert(Arc::clone(uid), time),
            None => self.by_pod.remove(uid),
        };
        if let Some(before) = before {
            self.by_time.remove(&(before, Arc::clone(uid)));
        }
        if let Some(time) = time {
            self.by_time.insert((time, Arc::clone(uid)));
        }
    }

    /// The earliest time.
    pub(crate) fn next(&self) -> Option<WallTime> {
        self.by_time.first().map(|(time, _)| *time)
    }

    /// Removes and returns all pods that are due at `now`. All are due if the clock was set back: their times come from the clock as it
    /// was, and would come a year too late if that was a year ahead.
    pub(crate) fn take(&mut self, now: WallTime) -> BTreeSet<Arc<str>> {
        let before = self.taken_at.replace(now);
        let was_set_back = before.is_some_and(|before| now + SET_BACK < before);
        let mut due = BTreeSet::new();
        while self.next().is_some_and(|time| time <= now || was_set_back) {
            if let Some((_, uid)) = self.by_time.pop_first() {
                self.by_pod.remove(&uid);
                due.insert(uid);
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod::testing::at;

    #[test]
    fn a_pod_has_one_time_and_is_taken_once() {
        let mut due = RequeueTimes::default();
        let (a, b): (Arc<str>, Arc<str>) = ("a".into(), "b".into());
        due.set(&a, Some(at(5)));
        due.set(&b, Some(at(7)));
        due.set(&a, Some(at(9)));
        assert_eq!(due.next(), Some(at(7)));
        assert_eq!(due.take(at(6)), BTreeSet::new());
        assert_eq!(due.take(at(9)), BTreeSet::from([a.clone(), b.clone()]));
        due.set(&a, Some(at(1)));
        due.set(&a, None);
        assert_eq!((due.next(), due.by_pod.len()), (None, 0));
    }

    #[test]
    fn all_pods_are_due_when_the_clock_was_set_back() {
        let mut due = RequeueTimes::default();
        let a: Arc<str> = "a".into();
        assert_eq!(due.take(at(1_000)), BTreeSet::new());
        due.set(&a, Some(at(1_010)));
        assert_eq!(due.take(at(999)), BTreeSet::new());
        assert_eq!(due.take(at(10)), BTreeSet::from([a]));
    }
}
