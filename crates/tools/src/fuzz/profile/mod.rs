//! What plans are drawn from.

mod file;
mod settings;

pub use settings::VariedSetting;

use crate::fuzz::cause::RuleChange;
use crate::fuzz::kind::{Doer, FaultKind};
use sim_scenario::diagnostic::Rejected;
use sim_store::rules::Defect;
use sim_store::time::Span;

/// How large clusters are, what is done to them, and how often.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Profile {
    /// How many masters there are, at least and at most.
    pub masters: (u32, u32),
    /// How many replicas each of them has, at least and at most.
    pub replicas: (u32, u32),
    /// How many things are done, at least and at most.
    pub steps: (u32, u32),
    /// The node timeouts that are drawn.
    pub node_timeouts: Vec<Span>,
    /// How long a message is under way: ranges of which one is drawn.
    pub latencies: Vec<(Span, Span)>,
    /// How many clients write meanwhile.
    pub clients: u32,
    /// How long the cluster is left alone at the end.
    pub rest: Span,
    /// How many nodes may be killed for good.
    pub dead_for_good: u32,
    /// Of a hundred orders to be elected, how many a replica of another shard gets at the same moment.
    pub failovers_together: u32,
    /// Settings of the nodes that differ between plans.
    pub settings: Vec<VariedSetting>,
    /// Wrong rules that all nodes follow.
    pub defects: Vec<Defect>,
    /// Rules that all nodes follow beside those of their version, and rules of it that they do not follow.
    pub rules: Vec<RuleChange>,
    /// Which server every node is, by the name that scenarios use; that of the ground if not given.
    pub version: Option<&'static str>,
    /// How often each kind is drawn, compared with others.
    weights: Vec<u32>,
}

impl Default for Profile {
    fn default() -> Profile {
        Profile {
            masters: (3, 4),
            replicas: (1, 2),
            steps: (2, 7),
            node_timeouts: [1, 2, 2, 5].map(Span::secs).to_vec(),
            latencies: vec![
                (Span::micros(200), Span::millis(1)),
                (Span::millis(1), Span::millis(5)),
                (Span::millis(20), Span::millis(100)),
            ],
            clients: 2,
            rest: Span::secs(90),
            dead_for_good: 3,
            failovers_together: 20,
            settings: vec![
                VariedSetting::new("cluster-require-full-coverage", ["yes", "yes", "yes", "no"]),
                VariedSetting::new("cluster-replica-validity-factor", ["10", "10", "10", "0"]),
                VariedSetting::new("appendonly", ["no", "no", "yes"]),
                VariedSetting::new("repl-diskless-sync", ["no", "yes"]),
                VariedSetting::new("repl-diskless-sync-delay", ["5", "5", "0"]),
            ],
            defects: Vec::new(),
            rules: Vec::new(),
            version: None,
            weights: FaultKind::all().map(FaultKind::usual_weight).collect(),
        }
    }
}

impl Profile {
    /// The profiles that need no file, and what they are for.
    pub const NAMED: [(&'static str, &'static str); 2] = [
        ("default", "faults of all kinds, and orders of an administrator"),
        ("partitions", "faults of the network only"),
    ];

    /// One of those that need no file.
    #[must_use]
    pub fn named(name: &str) -> Option<Profile> {
        let mut profile = Profile::default();
        match name {
            "default" => {}
            "partitions" => {
                profile.leave_out_what_is_new();
                for kind in FaultKind::all().filter(|kind| kind.doer() != Doer::Network) {
                    profile.set_weight(kind, 0);
                }
            }
            _ => return None,
        }
        Some(profile)
    }

    /// What the default profile was at first. Campaigns that were begun with it go on with it.
    #[must_use]
    pub fn first_default() -> Profile {
        let mut profile = Profile::default();
        profile.leave_out_what_is_new();
        profile
    }

    /// Leaves everything out that version 0.1.0 did not draw at first: what is drawn is then the same as there.
    fn leave_out_what_is_new(&mut self) {
        self.dead_for_good = 1;
        self.failovers_together = 0;
        self.settings.clear();
        for kind in FaultKind::all().skip(FaultKind::first().count()) {
            self.set_weight(kind, 0);
        }
    }

    /// Reads a profile from a file in TOML. `name` is what messages call it.
    ///
    /// # Errors
    /// If anything in it means nothing.
    pub fn read(name: &str, bytes: &[u8]) -> Result<Profile, Box<Rejected>> {
        file::read(name, bytes)
    }

    /// The text of a file that says all of it.
    #[must_use]
    pub fn to_toml(&self) -> String {
        file::write(self)
    }

    /// How often a kind is drawn, compared with others. Nodes with rules of their own are not upgraded: they would lose
    /// these rules.
    #[must_use]
    pub fn weight(&self, kind: FaultKind) -> u32 {
        match kind {
            FaultKind::Upgrade if !self.rules.is_empty() => 0,
            _ => self.weights[kind as usize],
        }
    }

    /// Says how often a kind is drawn.
    pub fn set_weight(&mut self, kind: FaultKind, weight: u32) {
        self.weights[kind as usize] = weight;
    }
}
