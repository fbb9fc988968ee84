//! The names of the faults of `sim serve --faults`.

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultName {
    All,
    Baseline,
    Kill,
    Freeze,
    FreezeResume,
    PowerOff,
    Partition,
    Failover,
    Reshard,
    RollingRestart,
    NewAddress,
    SlowReplies,
}

impl FaultName {
    /// All names, in the order of the report.
    pub const VALUES: [FaultName; 12] = [
        FaultName::All,
        FaultName::Baseline,
        FaultName::Kill,
        FaultName::Freeze,
        FaultName::FreezeResume,
        FaultName::PowerOff,
        FaultName::Partition,
        FaultName::Failover,
        FaultName::Reshard,
        FaultName::RollingRestart,
        FaultName::NewAddress,
        FaultName::SlowReplies,
    ];

    #[must_use]
    pub fn named(name: &str) -> Option<FaultName> {
        FaultName::VALUES.into_iter().find(|fault| fault.name() == name)
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            FaultName::All => "all",
            FaultName::Baseline => "baseline",
            FaultName::Kill => "kill",
            FaultName::Freeze => "freeze",
            FaultName::FreezeResume => "freeze-resume",
            FaultName::PowerOff => "power-off",
            FaultName::Partition => "partition",
            FaultName::Failover => "failover",
            FaultName::Reshard => "reshard",
            FaultName::RollingRestart => "rolling-restart",
            FaultName::NewAddress => "new-address",
            FaultName::SlowReplies => "slow-replies",
        }
    }

    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            FaultName::All => "Every fault",
            FaultName::Baseline => "No fault. This run is always included",
            FaultName::Kill => "A master is killed",
            FaultName::Freeze => "A master freezes for good",
            FaultName::FreezeResume => "A master freezes, and resumes after it has been replaced",
            FaultName::PowerOff => "A master's machine loses power",
            FaultName::Partition => {
                "A master is cut off from the other nodes until it has been replaced"
            }
            FaultName::Failover => "A master hands its slots over to its replica",
            FaultName::Reshard => "The busiest slots move to another master",
            FaultName::RollingRestart => "All nodes restart, one at a time",
            FaultName::NewAddress => "A master restarts at another address",
            FaultName::SlowReplies => "A master's replies arrive 6 s late",
        }
    }
}
