//! Leases: since when they count, when they expire, and when fenced pods may start.

use super::*;

const LEASE: Duration = Duration::from_secs(8);

fn at(start: Instant, millis: u64) -> Instant {
    start + Duration::from_millis(millis)
}

#[test]
fn a_lease_counts_from_the_sending_and_a_late_answer_does_not_shorten_it() {
    let start = Instant::now();
    let lease = Lease::granted(None, (at(start, 500), at(start, 500)), LEASE, 1);
    assert_eq!(lease.expires_at(), at(start, 8_500));
    assert!(lease.is_valid_at(at(start, 8_499)) && !lease.is_valid_at(at(start, 8_500)));
    let later = Lease::granted(Some(lease), (at(start, 1_500), at(start, 1_500)), LEASE, 1);
    let late = Lease::granted(Some(later), (at(start, 1_000), at(start, 1_000)), LEASE, 1);
    assert_eq!(late.expires_at(), at(start, 9_500));
    assert_eq!(late.extension_due_at(), at(start, 5_500));
}

#[test]
fn an_expired_lease_is_never_extended() {
    let start = Instant::now();
    let lease = Lease::granted(None, (at(start, 0), at(start, 0)), LEASE, 1);
    let extended = lease.extended_without_leader(at(start, 7_000), at(start, 7_900));
    assert_eq!(extended.expires_at(), at(start, 15_000));
    let dead = lease.extended_without_leader(at(start, 7_900), at(start, 8_000));
    assert_eq!(
        dead, lease,
        "the round began in time, but its answers came too late"
    );
    let continued = Lease::granted(Some(lease), (at(start, 7_999), at(start, 7_999)), LEASE, 2);
    assert_eq!(continued.generation, 1);
    let another = Lease::granted(Some(lease), (at(start, 7_900), at(start, 8_000)), LEASE, 2);
    assert_eq!((another.generation, another.expires_at()), (2, at(start, 15_900)));
}

#[test]
fn fenced_pods_start_only_after_all_assignments_of_the_session_that_granted_the_lease() {
    let start = Instant::now();
    let lease = |sent, session, previous| {
        Some(Lease::granted(
            previous,
            (at(start, sent), at(start, sent)),
            LEASE,
            session,
        ))
    };
    let (may_start, stop, nothing) = (
        FencingAction {
            may_start: true,
            stop: false,
        },
        FencingAction {
            may_start: false,
            stop: true,
        },
        FencingAction::default(),
    );
    let mut fencing = FencingState::default();
    let first = lease(0, 1, None);
    assert_eq!(fencing.update(None, at(start, 0)), nothing);
    assert_eq!(fencing.update(first, at(start, 1)), nothing);
    fencing.opened();
    fencing.completed(1);
    assert_eq!(fencing.update(first, at(start, 2)), may_start);
    // Another session without a gap: the agent still owns the pods.
    fencing.opened();
    let second = lease(5_000, 2, first);
    assert_eq!(fencing.update(second, at(start, 5_100)), nothing);
    assert!(fencing.may_start());
    // Disconnected.
    assert_eq!(fencing.update(second, at(start, 12_999)), nothing);
    assert_eq!(fencing.update(second, at(start, 13_000)), stop);
    assert_eq!(fencing.update(second, at(start, 14_000)), nothing);
    assert!(!fencing.may_start());
    // The assignments of the old session are complete only now. The pods may have been replaced since.
    fencing.completed(2);
    assert_eq!(fencing.update(second, at(start, 14_100)), nothing);
    let third = lease(15_000, 3, second);
    assert_eq!(fencing.update(third, at(start, 15_100)), nothing);
    fencing.opened();
    fencing.completed(3);
    assert_eq!(fencing.update(third, at(start, 15_200)), may_start);
    // The process was stopped while one lease expired and the next one began.
    let fourth = lease(30_000, 3, third);
    assert_eq!(
        fencing.update(fourth, at(start, 30_100)),
        FencingAction {
            stop: true,
            may_start: true
        },
        "its server answers it still, so nothing was given up; what ran is stopped to be sure"
    );
}

/// A clock that the test sets, of a machine that may be suspended.
struct ByHand(std::sync::Mutex<(Instant, Duration)>);

impl Clock for ByHand {
    fn wall(&self) -> bosun_host::WallTime {
        bosun_host::WallTime::UNIX_EPOCH
    }

    fn instant(&self) -> Instant {
        self.0.lock().unwrap().0
    }

    fn boot_instant(&self) -> Instant {
        let (instant, suspended) = *self.0.lock().unwrap();
        instant + suspended
    }
}

#[test]
fn time_during_a_suspension_counts_and_the_runtime_gets_the_rest() {
    let start = Instant::now();
    let clock = Arc::new(ByHand(std::sync::Mutex::new((start, Duration::ZERO))));
    let (sender, told) = std::sync::mpsc::channel();
    let shared_lease = SharedLease::new(clock.clone(), move |until| sender.send(until).unwrap());
    let sent_at = shared_lease.now();
    *clock.0.lock().unwrap() = (at(start, 1_000), Duration::from_secs(3));
    shared_lease.set(Lease::granted(None, (sent_at, sent_at), LEASE, 1));
    let lease = shared_lease.subscribe().borrow().unwrap();
    assert_eq!(lease.expires_at(), at(start, 8_000));
    assert_eq!(told.recv().unwrap(), at(start, 5_000), "4 of 8 s are over");
    *clock.0.lock().unwrap() = (at(start, 1_001), Duration::from_mins(1));
    assert!(!lease.is_valid_at(shared_lease.now()));
    shared_lease.set(lease.extended_without_leader(sent_at, shared_lease.now()));
    assert!(told.try_recv().is_err());
}
