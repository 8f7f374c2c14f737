//! The rules of docs/reference/scheduling.md, for single pods without deadlines on one node with one resource, before any room is lent.
//! [`super::queue_model_cluster`] has the other cases.

use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The CPUs of the node.
pub(super) const CPUS: usize = 6;
/// The namespaces with their weights.
pub(super) const TEAMS: [(&str, usize); 3] = [("a", 1), ("b", 1), ("heavy", 3)];

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Work {
    pub(super) name: String,
    pub(super) team: usize,
    pub(super) cpus: usize,
    pub(super) is_urgent: bool,
    pub(super) never_ends: bool,
    pub(super) is_replacement: bool,
    pub(super) created: usize,
    pub(super) runs: bool,
    pub(super) reserved_at: Option<usize>,
    /// For a holder in a round of turns: at least so many CPUs become free before it starts.
    pub(super) freed: usize,
}

/// The unfinished work.
#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) works: Vec<Work>,
    reservations: usize,
}

impl Model {
    /// Gives turns until nothing changes.
    pub(super) fn settle(&mut self) {
        let mut before = Vec::new();
        while before != self.works {
            before.clone_from(&self.works);
            self.give_turns(None);
        }
    }

    /// Adds the replacement of a lost pod. Until that is created, work behind it gets no leftovers of any reservation.
    pub(super) fn replace(&mut self, lost: Work, created: usize) {
        let replacement = Work {
            runs: false,
            is_replacement: true,
            created,
            ..lost
        };
        self.works.push(replacement.clone());
        self.give_turns(Some(&replacement));
        // A reservation is stored in its pod, so the age of the reservation counts only from the pod's creation.
        self.works.last_mut().unwrap().reserved_at = None;
    }

    fn give_turns(&mut self, uncreated: Option<&Work>) {
        let mut waiting: BTreeSet<_> = (0..self.works.len()).filter(|it| !self.works[*it].runs).collect();
        let teams: BTreeSet<_> = waiting.iter().map(|it| self.works[*it].team).collect();
        let weights: usize = teams.iter().map(|team| TEAMS[*team].1).sum();
        let (mut holders, mut blocked) = (Vec::<Work>::new(), Vec::<usize>::new());
        while let Some(turn) = waiting
            .iter()
            .copied()
            .min_by_key(|it| self.rank(&self.works[*it], uncreated))
        {
            waiting.remove(&turn);
            let (work, used) = (self.works[turn].clone(), self.running(|_| true));
            let may_backfill =
                uncreated.is_none_or(|it| (work.is_urgent, work.is_replacement) >= (it.is_urgent, true));
            // Reserved room goes only to work that the holders leave room for, whichever pod ends next.
            let fits = |holders: &[Work]| {
                let least = holders.iter().map(|it| it.freed).min();
                let freed = least.filter(|_| may_backfill).unwrap_or(0);
                used + work.cpus + cpus(holders, |_| true).saturating_sub(freed) <= CPUS
            };
            while fits(&holders)
                && let Some(place) = blocked
                    .iter()
                    .position(|it| used + work.cpus + self.works[*it].cpus > CPUS)
            {
                let overtaken = blocked.remove(place);
                let Work {
                    team,
                    cpus: wanted,
                    is_replacement,
                    ..
                } = self.works[overtaken];
                let held = cpus(&holders, |it| it.team == team);
                let is_fair =
                    (self.running(|it| it.team == team) + held + wanted) * weights <= CPUS * TEAMS[team].1;
                if is_replacement || held == 0 || (team != work.team && is_fair) {
                    holders.extend(self.reserve(overtaken));
                }
            }
            let is_older = |it: &Work| it.team == work.team && it.created < work.created;
            let is_oldest = self.running(|it| is_older(it) && !it.never_ends) + cpus(&holders, is_older) == 0;
            let is_first_replacement = work.is_replacement && holders.iter().all(|it| it.team != work.team);
            if fits(&holders) {
                self.works[turn] = Work {
                    runs: true,
                    reserved_at: None,
                    ..work
                };
            } else if work.reserved_at.is_some() || is_oldest || is_first_replacement {
                holders.extend(self.reserve(turn));
            } else {
                blocked.push(turn);
            }
        }
    }

    fn rank(&self, work: &Work, uncreated: Option<&Work>) -> impl Ord + use<> {
        let share = 3 * self.running(|it| it.team == work.team) / TEAMS[work.team].1;
        (
            Reverse((work.is_urgent, work.is_replacement)),
            uncreated == Some(work),
            work.reserved_at.unwrap_or(usize::MAX),
            share,
            work.created,
        )
    }

    /// Work that does not fit beside the pods that never end reserves nothing.
    fn reserve(&mut self, number: usize) -> Option<Work> {
        let lasting = self.running(|it| it.never_ends);
        let lacks_room = self.running(|_| true) + self.works[number].cpus > CPUS;
        let ending = self
            .works
            .iter()
            .filter(|it| lacks_room && it.runs && !it.never_ends);
        let freed = ending.map(|it| it.cpus).min().unwrap_or(0);
        let work = &mut self.works[number];
        self.reservations += 1;
        work.reserved_at =
            (lasting + work.cpus <= CPUS).then_some(work.reserved_at.unwrap_or(self.reservations));
        work.reserved_at.map(|_| Work {
            freed,
            ..work.clone()
        })
    }

    fn running(&self, selects: impl Fn(&Work) -> bool) -> usize {
        cpus(&self.works, |it| it.runs && selects(it))
    }
}

fn cpus(works: &[Work], selects: impl Fn(&Work) -> bool) -> usize {
    works.iter().filter(|it| selects(it)).map(|it| it.cpus).sum()
}
