//! Room that is kept for a waiting pod or gang, and which other pods may use it meanwhile. Nodes and quotas both decide by these rules.
//! Times are in seconds since 1970.
//!
//! A pod may take what the reservation will leave over, or any room that its deadline frees in time. That is EASY backfilling (Lifka, 1995).
//! The pods in the way may also wait for pods that they have started. So a reservation that makes no progress lends its room to pods that end.

use bosun_core::resource_amounts::{NO_AMOUNTS, ResourceAmounts};
use bosun_proto::scalars::Time;

use super::pod_end::{NEVER, PodEnd};

/// An occupant counts as stalled after this long at the earliest.
pub(crate) const STALL_SECONDS_MIN: i64 = 60;

/// A reservation on one node, or in the quotas of one namespace.
#[derive(Clone)]
pub(crate) struct Reservation {
    pub(crate) wanted: ResourceAmounts,
    /// At least this much becomes free before the reservation has its room, whichever occupants end.
    freed: ResourceAmounts,
    pub(crate) window: Window,
}

/// The times that decide whether a pod may ignore a reservation.
#[derive(Clone, Copy)]
pub(crate) struct Window {
    /// By the deadlines of the occupants, the reservation has its room by then.
    room_at: i64,
    /// From then on, stalled occupants alone keep the reservation from its room.
    pub(crate) lent_from: i64,
}

/// A pod that has room, and is expected to end.
pub(crate) struct Occupant {
    pub(crate) holds: ResourceAmounts,
    /// When it got the room.
    pub(crate) since: i64,
    pub(crate) deadline: i64,
    /// It has to end however much is free, because of a host port or anti-affinity.
    pub(crate) is_rival: bool,
}

impl Reservation {
    pub(crate) fn new(
        wanted: ResourceAmounts,
        waiting_since: i64,
        free: &ResourceAmounts,
        occupants: &[Occupant],
    ) -> Self {
        let mut freed = ResourceAmounts::default();
        for resource in NO_AMOUNTS.lacking(free, &wanted) {
            let users = occupants
                .iter()
                .filter(|occupant| occupant.holds.get(resource) > 0);
            let least = users
                .map(|occupant| occupant.holds.clone())
                .reduce(|least, next| least.least(&next));
            freed.raise_to(&least.unwrap_or_default());
        }
        // With time reversed, occupants stop being stalled one by one, until the room suffices beside those that still are.
        let reversed = room_at(&wanted, free, occupants, |occupant| {
            occupant.stalled_at(waiting_since).saturating_neg()
        });
        let window = Window {
            room_at: room_at(&wanted, free, occupants, |occupant| occupant.deadline),
            lent_from: reversed.saturating_neg(),
        };
        Self {
            wanted,
            freed,
            window,
        }
    }
}

impl Window {
    /// Whether a pod with this end may ignore the reservation.
    pub(crate) fn admits(self, end: PodEnd, now: Time) -> bool {
        match end {
            PodEnd::By(end) => self.is_lent(now) || (self.room_at != NEVER && end <= self.room_at),
            PodEnd::Eventually => self.is_lent(now),
            PodEnd::Never => false,
        }
    }

    pub(crate) fn is_lent(self, now: Time) -> bool {
        self.lent_from <= now.seconds
    }

    /// The window of a gang that needs the room of both reservations.
    pub(crate) fn together_with(self, other: Self) -> Self {
        Self {
            room_at: self.room_at.max(other.room_at),
            lent_from: self.lent_from.min(other.lent_from),
        }
    }

    /// The window for a pod with this end that waits behind other reservations. A pod that cannot borrow their room is stalled with them.
    pub(crate) fn behind(mut self, ahead: impl Iterator<Item = Self>, end: PodEnd) -> Self {
        if end == PodEnd::Never {
            self.lent_from = ahead
                .map(|window| window.lent_from)
                .fold(self.lent_from, i64::min);
        }
        self
    }
}

impl Occupant {
    /// From when on the occupant is taken to wait for another pod: once it has run for as long as the reserving pod had waited before.
    ///
    /// Every occupant that stays gets there, so a borrower may wait for pods too. But if no pod runs for longer than T, an occupant that
    /// starts after a wait of T never gets there. So loans stop after 2 T, and the last borrower is gone after 3 T.
    fn stalled_at(&self, waiting_since: i64) -> i64 {
        let in_way_since = self.since.max(waiting_since);
        let waited = in_way_since.saturating_sub(waiting_since);
        in_way_since.saturating_add(waited.max(STALL_SECONDS_MIN))
    }
}

/// The part of `free` that a pod with this end may take, behind these reservations.
pub(crate) fn available(
    free: &ResourceAmounts,
    reservations: &[Reservation],
    end: PodEnd,
    now: Time,
) -> ResourceAmounts {
    let freed = holding(reservations, end, now).map(|reservation| reservation.freed.clone());
    let mut left_over = unreserved(free, reservations, end, now);
    left_over.add(&freed.reduce(|least, next| least.least(&next)).unwrap_or_default());
    left_over.least(free)
}

/// `free` without what is reserved against a pod with this end. Below zero where more is reserved than is free.
pub(crate) fn unreserved(
    free: &ResourceAmounts,
    reservations: &[Reservation],
    end: PodEnd,
    now: Time,
) -> ResourceAmounts {
    let mut unreserved = free.clone();
    for reservation in holding(reservations, end, now) {
        unreserved.subtract(&reservation.wanted);
    }
    unreserved
}

fn holding(reservations: &[Reservation], end: PodEnd, now: Time) -> impl Iterator<Item = &Reservation> {
    reservations
        .iter()
        .filter(move |reservation| !reservation.window.admits(end, now))
}

/// When `wanted` has room, if the occupants end at these times. The lowest number if it has room now.
pub(crate) fn room_at(
    wanted: &ResourceAmounts,
    free: &ResourceAmounts,
    occupants: &[Occupant],
    end_of: impl Fn(&Occupant) -> i64,
) -> i64 {
    let mut by_end: Vec<&Occupant> = occupants.iter().collect();
    by_end.sort_by_key(|occupant| end_of(occupant));
    let mut free = free.clone();
    let mut time = i64::MIN;
    for occupant in by_end {
        if occupant.is_rival || !fits(wanted, &free) {
            free.add(&occupant.holds);
            time = end_of(occupant);
        }
    }
    if fits(wanted, &free) { time } else { NEVER }
}

/// Whether `room` has enough of each resource that is wanted.
pub(crate) fn fits(wanted: &ResourceAmounts, room: &ResourceAmounts) -> bool {
    NO_AMOUNTS.leaves_room(room, wanted)
}
