//! Warnings about a valid scenario, and their kinds.

use crate::diagnostic::Diagnostic;

/// A step or setting that may not do what its author intended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    pub kind: WarningKind,
    pub diagnostic: Diagnostic,
}

/// The kinds of warnings, as `docs/snapshots.md` lists them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WarningKind {
    /// A step is not parsed as intended.
    Misparsed,
    /// A command or a sync cannot succeed.
    CannotSucceed,
    /// The script, or a fault whose effect it lists, ends before the fault is detected.
    UndetectedFault,
    /// A check passes before the cluster has reacted.
    EarlyCheck,
    /// A check passes too easily.
    WeakCheck,
    /// A command fails, and a later step may rely on it.
    UncheckedFailure,
    /// A directive or a version rule has no effect on the model.
    IgnoredSetting,
    /// The run reaches a known difference from real servers.
    KnownDifference,
}

impl WarningKind {
    /// Returns true if the script may not test what it says. The other kinds are limits of the
    /// model, which a correct script can also reach.
    #[must_use]
    pub fn is_script_flaw(self) -> bool {
        match self {
            WarningKind::Misparsed
            | WarningKind::CannotSucceed
            | WarningKind::UndetectedFault
            | WarningKind::EarlyCheck
            | WarningKind::WeakCheck
            | WarningKind::UncheckedFailure => true,
            WarningKind::IgnoredSetting | WarningKind::KnownDifference => false,
        }
    }

    /// Creates a warning of this kind.
    #[must_use]
    pub fn warning(self, diagnostic: Diagnostic) -> Warning {
        Warning { kind: self, diagnostic }
    }

    pub(crate) fn warnings(self, found: impl IntoIterator<Item = Diagnostic>) -> Vec<Warning> {
        found.into_iter().map(|diagnostic| self.warning(diagnostic)).collect()
    }
}

impl Warning {
    /// Returns true if only one of the two warnings needs reporting. A limit of the model never
    /// hides a flaw of the same step, because only the flaw fails a test.
    #[must_use]
    pub fn duplicates(&self, other: &Warning) -> bool {
        self.diagnostic.span == other.diagnostic.span
            && self.kind.is_script_flaw() == other.kind.is_script_flaw()
    }
}
