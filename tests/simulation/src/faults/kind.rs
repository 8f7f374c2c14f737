//! The kinds of faults, of which each seed has some.

/// What a shape allows to go wrong. Kinds without a comment are explained at [`super::Fault`] and [`super::Change`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultKind {
    PowerCut,
    Kill,
    Hold,
    Cut,
    CutOneWay,
    Isolate,
    /// The servers run, but reach no node.
    NoNodeReached,
    /// A majority of the servers is down at once.
    Outage,
    SlowLink,
    NarrowLinks,
    LossyLinks,
    /// All servers have slow disks, or are far from each other.
    SlowServers,
    SlowDisk,
    FullDisk,
    Skew,
    /// A wall clock is wrong by hours or by a year.
    ClockJump,
    RemoveServer,
    ReplaceServer,
    DamageDisk,
}

impl FaultKind {
    pub(crate) const ALL: [Self; 19] = [
        Self::PowerCut,
        Self::Kill,
        Self::Hold,
        Self::Cut,
        Self::CutOneWay,
        Self::Isolate,
        Self::NoNodeReached,
        Self::Outage,
        Self::SlowLink,
        Self::NarrowLinks,
        Self::LossyLinks,
        Self::SlowServers,
        Self::SlowDisk,
        Self::FullDisk,
        Self::Skew,
        Self::ClockJump,
        Self::RemoveServer,
        Self::ReplaceServer,
        Self::DamageDisk,
    ];

    /// Whether only other servers can make up for the fault: they have the data, or outvote the wrong clock.
    pub(crate) fn needs_spare_server(self) -> bool {
        matches!(
            self,
            Self::ClockJump | Self::RemoveServer | Self::ReplaceServer | Self::DamageDisk
        )
    }
}
