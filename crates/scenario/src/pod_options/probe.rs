//! The probes whose failure makes the kubelet restart a container.

use sim_core::Span;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeKind {
    /// Runs until it first passes, and suspends the liveness probe meanwhile.
    Startup,
    Liveness,
}

impl ProbeKind {
    pub const ALL: [ProbeKind; 2] = [ProbeKind::Startup, ProbeKind::Liveness];

    /// Returns the keyword used in steps.
    #[must_use]
    pub fn keyword(self) -> &'static str {
        match self {
            ProbeKind::Startup => "startup",
            ProbeKind::Liveness => "liveness",
        }
    }
}

/// The condition that a probe checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeCheck {
    /// The pod has no such probe.
    None,
    /// The port is open. The kernel accepts connections even for a blocked server.
    Tcp,
    /// The server replies to PING, if only with `-LOADING`.
    Answers,
    Pong,
}

impl ProbeCheck {
    /// All checks with their keywords.
    pub(crate) const ALL: [(&'static str, ProbeCheck); 4] = [
        ("none", ProbeCheck::None),
        ("tcp", ProbeCheck::Tcp),
        ("answers", ProbeCheck::Answers),
        ("pong", ProbeCheck::Pong),
    ];
}

/// A liveness or startup probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe {
    pub check: ProbeCheck,
    /// `periodSeconds`.
    pub period: Span,
    /// `timeoutSeconds`.
    pub timeout: Span,
    /// `failureThreshold`.
    pub failures: u32,
    /// `initialDelaySeconds`.
    pub delay: Span,
}

impl Probe {
    /// No probe, with the timing that Kubernetes gives one by default.
    pub const NONE: Probe = Probe {
        check: ProbeCheck::None,
        period: Span::secs(10),
        timeout: Span::secs(1),
        failures: 3,
        delay: Span::ZERO,
    };
    /// The largest `failureThreshold`, which Kubernetes stores in an `int32`.
    pub const FAILURES_MAX: u32 = i32::MAX.unsigned_abs();

    #[must_use]
    pub fn exists(self) -> bool {
        self.check != ProbeCheck::None
    }

    /// Formats every option of the probe as it is written in a step.
    pub(super) fn format_all(self, kind: ProbeKind) -> [String; 5] {
        let name = kind.keyword();
        [
            format!("{name} {}", ProbeCheck::ALL[self.check as usize].0),
            format!("{name}-period {}", self.period),
            format!("{name}-timeout {}", self.timeout),
            format!("{name}-failures {}", self.failures),
            format!("{name}-delay {}", self.delay),
        ]
    }
}
