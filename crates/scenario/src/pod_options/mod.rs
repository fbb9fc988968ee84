//! The settings of Kubernetes pods, which come from a pod step or a Helm chart.

mod back_off;
mod budget;
mod probe;

pub use back_off::BackOff;
pub use budget::{Budget, PodCount};
pub use probe::{Probe, ProbeCheck, ProbeKind};

use sim_core::Span;

/// The condition that a pod's readiness probe checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Readiness {
    /// No probe: a pod is ready once its container runs.
    None,
    /// The server replies to PING, so it has loaded its data.
    Ping,
    /// The server also reports `cluster_state:ok`.
    ClusterOk,
    /// The server is also a master, or a replica whose link is up.
    Synced,
}

impl Readiness {
    /// All probes with their keywords.
    pub(crate) const ALL: [(&'static str, Readiness); 4] = [
        ("none", Readiness::None),
        ("ping", Readiness::Ping),
        ("cluster-ok", Readiness::ClusterOk),
        ("synced", Readiness::Synced),
    ];

    /// Returns the keyword used in steps.
    #[must_use]
    pub fn keyword(self) -> &'static str {
        Readiness::ALL[self as usize].0
    }
}

/// The settings of the pods and of their replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PodOptions {
    pub keeps_volume: bool,
    /// Whether the volume holds the dataset as well as nodes.conf.
    pub keeps_data: bool,
    pub keeps_address: bool,
    /// Whether a start script writes the current addresses of all pods to nodes.conf.
    pub rewrites_addresses: bool,
    /// Whether a preStop hook hands a master's slots to a replica.
    pub fails_over: bool,
    /// Whether that hook waits for the handover.
    pub awaits_failover: bool,
    /// Whether `podManagementPolicy` is `OrderedReady` rather than `Parallel`.
    pub is_ordered: bool,
    /// The PodDisruptionBudget of each StatefulSet. Only a drain respects it.
    pub budget: Option<Budget>,
    /// The time after which a drain stops evicting pods. Zero means never.
    pub timeout: Span,
    /// Whether each pod must be ready before the next one is deleted.
    pub is_sequential: bool,
    pub readiness: Readiness,
    /// The time from the exit of the old server to the start of the new one.
    pub downtime: Span,
    /// `terminationGracePeriodSeconds`. Zero skips the preStop hook.
    pub grace: Span,
    /// The time that the new server takes to load a dataset.
    pub loading: Span,
    /// The readiness probe's `periodSeconds`.
    pub probe_period: Span,
    /// The readiness probe's `initialDelaySeconds`.
    pub probe_delay: Span,
    /// `minReadySeconds`.
    pub min_ready: Span,
    pub liveness: Probe,
    pub startup: Probe,
}

impl PodOptions {
    /// Returns true if a probe can restart the container.
    #[must_use]
    pub fn has_probe(&self) -> bool {
        self.liveness.exists() || self.startup.exists()
    }

    #[must_use]
    pub fn probe(&self, kind: ProbeKind) -> Probe {
        match kind {
            ProbeKind::Startup => self.startup,
            ProbeKind::Liveness => self.liveness,
        }
    }

    pub fn probe_mut(&mut self, kind: ProbeKind) -> &mut Probe {
        match kind {
            ProbeKind::Startup => &mut self.startup,
            ProbeKind::Liveness => &mut self.liveness,
        }
    }

    /// Returns true if a pod's replacement can be delayed by a pod that is not ready.
    #[must_use]
    pub fn waits_for_other_pods(&self) -> bool {
        self.is_sequential || self.is_ordered || self.budget.is_some()
    }

    /// Formats the options that differ from `base`, each after a space.
    #[must_use]
    pub fn words(&self, base: &PodOptions) -> String {
        let mut text = String::new();
        for (option, base_option) in self.format_all().into_iter().zip(base.format_all()) {
            if option != base_option {
                text.extend([" ", &option]);
            }
        }
        text
    }

    /// Formats every option as it is written in a step, in a fixed order.
    fn format_all(&self) -> Vec<String> {
        let storage = match (self.keeps_volume, self.keeps_data) {
            (true, true) => "with volume",
            (true, false) => "without data",
            (false, _) => "without volume",
        };
        let hook = match (self.fails_over, self.awaits_failover) {
            (true, true) => "failover",
            (true, false) => "failover-nowait",
            (false, _) => "none",
        };
        let budget = match self.budget {
            Some(budget) => budget.to_string(),
            None => "--disable-eviction".to_owned(),
        };
        let address = if self.keeps_address { "same address" } else { "new address" };
        let nodes_conf = if self.rewrites_addresses { "rewritten" } else { "unchanged" };
        let policy = if self.is_ordered { "ordered" } else { "parallel" };
        let pacing = if self.is_sequential { "one-at-a-time" } else { "" };

        let mut options = vec![
            storage.to_owned(),
            address.to_owned(),
            format!("prestop {hook}"),
            format!("nodes-conf {nodes_conf}"),
            format!("policy {policy}"),
            budget,
            format!("--timeout={}", self.timeout),
            format!("probe-delay {}", self.probe_delay),
            pacing.to_owned(),
            format!("readiness {}", self.readiness.keyword()),
            format!("probe-period {}", self.probe_period),
            format!("min-ready {}", self.min_ready),
            format!("grace {}", self.grace),
            format!("loading {}", self.loading),
            format!("for {}", self.downtime),
        ];
        for kind in ProbeKind::ALL {
            options.extend(self.probe(kind).format_all(kind));
        }
        options
    }
}
