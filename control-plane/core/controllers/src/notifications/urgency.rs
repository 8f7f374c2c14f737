//! How urgent a problem is. A message never waits because of messages about less urgent problems.

use bosun_proto::Kind;
use bosun_proto::notifications_v1::Problem;

use super::outage_kind::OutageKind;
use super::subject::SERVER;

/// The most urgent comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    /// A machine or a service is down.
    Down,
    /// A run hangs.
    Hangs,
    /// Everything else, and the end of each problem.
    Ordinary,
}

impl Urgency {
    pub(super) fn of(problem: &Problem) -> Self {
        let is_machine = [Kind::Node.info().kind, SERVER].contains(&problem.kind.as_str());
        match OutageKind::of(problem) {
            _ if problem.end_time.is_some() => Self::Ordinary,
            Some(OutageKind::Down | OutageKind::ClaimLost) => Self::Down,
            Some(OutageKind::RunsTooLong) => Self::Hangs,
            None if is_machine => Self::Down,
            Some(_) | None => Self::Ordinary,
        }
    }
}
