//! Profiles, which control how test cases are generated.

mod file;
mod settings;

pub use settings::RandomisedSetting;

use std::sync::Arc;

use crate::causes::injected::Insight;
use crate::exhaustive::ScheduleSpace;
use crate::exhaustive::survival::SurvivalSearch;
use crate::faults::kind::{FaultKind, FaultSource};
use crate::trial::change::RuleChange;
use sim_core::{Defect, Span};
use sim_scenario::diagnostic::Rejected;

/// The revision of the generator. Raise it with any change to the test case that a number stands
/// for, and keep no branch for the previous one: campaigns store the revision, and `driver::migrate`
/// refuses to regenerate the test cases of another.
pub const GENERATOR_REVISION: u32 = 8;

/// The longest ordinary fault, in units of the time scale.
pub(crate) const NORMAL_FAULT_UNITS_MAX: u32 = 4;

/// The parameters for generating test cases. All ranges are inclusive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Profile {
    pub masters: (u32, u32),
    /// The number of replicas per master.
    pub replicas: (u32, u32),
    /// The number of faults per test case.
    pub faults_per_case: (u32, u32),
    /// The node timeouts to choose from.
    pub node_timeouts: Vec<Span>,
    /// The units of time to choose from for the faults of a user's cluster. A generated cluster uses
    /// its node timeout.
    pub time_scales: Vec<Span>,
    /// The network latency ranges to choose from.
    pub latencies: Vec<(Span, Span)>,
    /// The number of clients that write during the test case.
    pub clients: u32,
    /// The minimum quiet period after the last fault.
    pub quiet_period: Span,
    /// The maximum number of nodes to kill permanently.
    pub max_permanent_kills: u32,
    /// The percentage of manual failovers that coincide with a manual failover in another shard.
    pub(crate) concurrent_failover_percent: u32,
    /// The percentage of cuts that last longer than four units of the time scale.
    pub long_cut_percent: u32,
    /// The maximum duration of a long cut, in such units.
    pub longest_cut: u32,
    /// The percentage of two-sided partitions in which one node still reaches both sides.
    pub(crate) bridged_cut_percent: u32,
    /// The percentage of test cases with a cut that never heals.
    pub(crate) permanent_cut_percent: u32,
    /// The percentage of kills, power failures and partitions that affect a whole host or zone.
    pub(crate) domain_fault_percent: u32,
    /// The revision of the generator for which the profile was written. It selects no behaviour.
    pub generator_revision: u32,
    /// Whether the user has named the kinds of faults.
    pub(crate) has_explicit_faults: bool,
    /// See [`Profile::without_pruning`]. This is not part of a profile file.
    pub(crate) prunes_search: bool,
    /// See [`Profile::blind_to_defects`]. This is not part of a profile file.
    pub(crate) insight: Insight,
    /// The server settings to randomise.
    pub settings: Vec<RandomisedSetting>,
    /// The defects to inject into all nodes.
    pub defects: Vec<Defect>,
    /// The version rule overrides for all nodes.
    pub rules: Vec<RuleChange>,
    /// The version of all nodes, or `None` to use the base scenario's version.
    pub version: Option<&'static str>,
    /// The schedules that replace the random faults in an exhaustive search. They are set by
    /// [`Campaign::with_exhaustive_search`](crate::campaign::Campaign::with_exhaustive_search), and are not part of a
    /// profile file.
    pub exhaustive: Option<Arc<ScheduleSpace>>,
    /// The relative frequency of each fault kind, indexed by `FaultKind`.
    weights: Vec<u32>,
}

impl Default for Profile {
    fn default() -> Profile {
        Profile {
            masters: (3, 4),
            replicas: (1, 2),
            faults_per_case: (2, 7),
            node_timeouts: [1, 2, 2, 5].map(Span::secs).to_vec(),
            time_scales: [1, 2, 4, 8, 15, 30].map(Span::secs).to_vec(),
            latencies: vec![
                (Span::micros(200), Span::millis(1)),
                (Span::millis(1), Span::millis(5)),
                (Span::millis(20), Span::millis(100)),
            ],
            clients: 2,
            quiet_period: Span::secs(90),
            max_permanent_kills: 3,
            concurrent_failover_percent: 20,
            long_cut_percent: 10,
            longest_cut: 30,
            bridged_cut_percent: 15,
            permanent_cut_percent: 10,
            domain_fault_percent: 50,
            generator_revision: GENERATOR_REVISION,
            has_explicit_faults: false,
            prunes_search: true,
            insight: Insight::KnowsBugs,
            settings: vec![
                RandomisedSetting::new(
                    "cluster-require-full-coverage",
                    ["yes", "yes", "yes", "no"],
                ),
                RandomisedSetting::new("cluster-replica-validity-factor", ["10", "10", "10", "0"]),
                RandomisedSetting::new("appendonly", ["no", "no", "yes"]),
                RandomisedSetting::new("repl-diskless-sync", ["no", "yes"]),
                RandomisedSetting::new("repl-diskless-sync-delay", ["5", "5", "0"]),
            ],
            defects: Vec::new(),
            rules: Vec::new(),
            version: None,
            exhaustive: None,
            weights: FaultKind::all().map(FaultKind::default_weight).collect(),
        }
    }
}

impl Profile {
    /// The names and descriptions of the built-in profiles.
    pub const BUILT_IN: [(&'static str, &'static str); 3] = [
        ("default", "all kinds of faults and admin commands"),
        ("incidents", "machine and network faults, without an operator's actions"),
        ("partitions", "network faults only"),
    ];

    #[must_use]
    pub fn named(name: &str) -> Option<Profile> {
        let mut profile = Profile::default();
        match name {
            "default" => {}
            "incidents" => {
                for kind in FaultKind::all().filter(|kind| kind.needs_operator()) {
                    profile.set_weight(kind, 0);
                }
            }
            "partitions" => {
                profile.disable_newer_features();
                profile.long_cut_percent = 25;
                profile.permanent_cut_percent = 25;
                for kind in FaultKind::all().filter(|kind| kind.source() != FaultSource::Network) {
                    profile.set_weight(kind, 0);
                }
            }
            _ => return None,
        }
        Some(profile)
    }

    pub(crate) fn survival(&self) -> Option<&SurvivalSearch> {
        self.exhaustive.as_ref()?.survival.as_ref()
    }

    /// Returns true for a search of failure domains.
    #[must_use]
    pub fn is_survival(&self) -> bool {
        self.survival().is_some()
    }

    /// Returns a profile whose search of a procedure tries every fault at every point, merges no
    /// cuts, and lets the clients run to the end. It is the reference for testing those shortcuts.
    #[must_use]
    pub fn without_pruning(self) -> Profile {
        Profile { prunes_search: false, ..self }
    }

    /// Returns a profile whose campaign selects, shrinks and classifies its failures without using
    /// its knowledge of the defects and rule overrides. It measures how well unknown bugs are found.
    #[must_use]
    pub fn blind_to_defects(self) -> Profile {
        Profile { insight: Insight::Blind, ..self }
    }

    /// Returns the kinds that the user has named, all of which a campaign must inject.
    pub(crate) fn listed_faults(&self) -> impl Iterator<Item = FaultKind> {
        FaultKind::all().filter(|&kind| self.has_explicit_faults && self.weights[kind as usize] > 0)
    }

    /// Disables the optional features and fault kinds. The `partitions` profile starts from these
    /// values, and so does a profile file that lists all basic weights.
    pub(crate) fn disable_newer_features(&mut self) {
        self.max_permanent_kills = 1;
        self.concurrent_failover_percent = 0;
        self.settings.clear();
        for kind in FaultKind::all().skip(FaultKind::first_release_kinds().count()) {
            self.set_weight(kind, 0);
        }
    }

    /// Parses a TOML profile. `name` is the file name to show in errors.
    ///
    /// # Errors
    /// Fails if the profile has a syntax error, an unknown key or an invalid value.
    pub fn read(name: &str, bytes: &[u8]) -> Result<Profile, Box<Rejected>> {
        file::read(name, bytes)
    }

    /// Serialises the profile as TOML, including the default values.
    #[must_use]
    pub fn to_toml(&self) -> String {
        file::write(self)
    }

    /// Returns the relative frequency of `kind`. Upgrades are disabled if the profile has rule
    /// overrides, because an upgrade would discard the overrides.
    #[must_use]
    pub fn weight(&self, kind: FaultKind) -> u32 {
        match kind {
            FaultKind::Upgrade if !self.rules.is_empty() => 0,
            _ => self.weights[kind as usize],
        }
    }

    pub fn set_weight(&mut self, kind: FaultKind, weight: u32) {
        self.weights[kind as usize] = weight;
    }
}
