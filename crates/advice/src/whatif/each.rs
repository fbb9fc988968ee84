//! Expands `each host`, `each zone` and `each master` into one case per target.

use std::collections::BTreeSet;

use crate::whatif::question::Mitigation;
use crate::whatif::{TrialRunner, WhatifQuestion};
use sim_scenario::listing::ListedNode;
use sim_scenario::step::{ProcessAction, Step};
use sim_store::time::Span;

/// The kind of target that `each` iterates over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Each {
    /// Every running master that owns slots.
    Master,
    Host,
    Zone,
}

/// The faults for one target of `each`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    /// The name of the host, zone or master.
    pub name: String,
    /// The faults, with `each ...` replaced by the target.
    pub faults: Vec<String>,
}

impl Each {
    /// All variants and their keywords.
    pub const ALL: [(&'static str, Each); 3] =
        [("master", Each::Master), ("host", Each::Host), ("zone", Each::Zone)];

    /// Returns the keyword that follows `each`.
    #[must_use]
    pub fn word(self) -> &'static str {
        Each::ALL.iter().find(|(_, each)| *each == self).map_or("", |(word, _)| word)
    }
}

impl WhatifQuestion<'_> {
    /// Returns the kind of target if any fault uses `each`.
    #[must_use]
    pub fn each(&self) -> Option<Each> {
        let mentions = |word: &str| {
            let phrase = format!("each {word}");
            self.faults.iter().any(|fault| fault.contains(&phrase))
        };
        Each::ALL.iter().find(|(word, _)| mentions(word)).map(|(_, each)| *each)
    }

    /// Measures the cost of a short node timeout by pausing a master for four seconds. Returns the
    /// number of runs with a failover and the total number of runs.
    #[must_use]
    pub fn stall_failovers(&self, bench: &TrialRunner<'_>) -> Option<(usize, usize)> {
        const RUNS: u32 = 40;
        let is_live_master = |node: &&ListedNode| node.is_up && node.slots().is_some();
        let master = self.cluster.nodes.iter().find(is_live_master)?;
        let master = self.settings(&self.files).ok()?.roster.at(master.address)?;
        let pause = Step::Process(ProcessAction::Pause, vec![master]).lasting(Span::secs(4));
        let without_faults = WhatifQuestion { faults: Vec::new(), ..self.clone() };
        let plan = without_faults.plan_of(&Mitigation::default(), &[pause]).ok()?;
        let trial = bench.run(&plan, self.runs.min(RUNS));
        Some((trial.replaced(), trial.runs()))
    }

    /// Returns one case for each target of the given kind.
    #[must_use]
    pub fn cases(&self, each: Each) -> Vec<Case> {
        let phrase = format!("each {}", each.word());
        let case = |name: String, words: String| Case {
            faults: self.faults.iter().map(|fault| fault.replace(&phrase, &words)).collect(),
            name,
        };
        match each {
            Each::Master => {
                let masters = self.cluster.nodes.iter().filter(|node| node.slots().is_some());
                let up = masters.filter(|node| node.is_up).map(|node| node.display_name());
                up.map(|name| case(name.clone(), name)).collect()
            }
            Each::Host => {
                let names = self.cluster.machines().into_iter();
                names.map(|name| case(name.clone(), format!("host {name}"))).collect()
            }
            Each::Zone => {
                let mut names: Vec<String> = self.zones.iter().map(|it| it.0.clone()).collect();
                // The zones in the listing only apply to nodes that `zones` does not cover.
                let hosts = || self.zones.iter().flat_map(|(_, hosts)| hosts);
                let nodes =
                    self.cluster.nodes.iter().filter(|node| !hosts().any(|it| node.is_on(it)));
                let listed: BTreeSet<String> = nodes
                    .filter_map(|it| it.facts.zone.clone())
                    .filter(|it| !names.contains(it))
                    .collect();
                names.extend(listed);
                let names = names.into_iter();
                names.map(|name| case(name.clone(), format!("zone {name}"))).collect()
            }
        }
    }
}
