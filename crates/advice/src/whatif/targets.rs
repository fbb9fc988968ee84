//! Expands `each host`, `each zone` and `each master` into one case per target.

use std::net::IpAddr;

use crate::whatif::question::Mitigation;
use crate::whatif::{TrialRunner, WhatifQuestion};
use sim_analysis::domains::{DomainKind, FailureDomain};
use sim_core::Span;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::listing::ListedNode;
use sim_scenario::step::{ProcessAction, Step};

/// The kind of target that `each` iterates over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetKind {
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

impl TargetKind {
    /// All variants and their keywords.
    const ALL: [(&'static str, TargetKind); 3] =
        [("master", TargetKind::Master), ("host", TargetKind::Host), ("zone", TargetKind::Zone)];

    /// Returns the keyword that follows `each`.
    #[must_use]
    pub fn keyword(self) -> &'static str {
        TargetKind::ALL.iter().find(|(_, kind)| *kind == self).map_or("", |(word, _)| word)
    }
}

/// A fault in which `each host`, `each zone` or `each master` may stand for a target.
struct FaultTemplate<'a> {
    text: &'a str,
    kind: Option<TargetKind>,
    /// The words around the places of the target.
    parts: Vec<Vec<&'a str>>,
}

impl FaultTemplate<'_> {
    fn parse(text: &str) -> FaultTemplate<'_> {
        let mut template = FaultTemplate { text, kind: None, parts: Vec::new() };
        let mut part = Vec::new();
        let mut words = text.split_whitespace().peekable();
        while let Some(word) = words.next() {
            let next = TargetKind::ALL.iter().find(|(keyword, _)| words.peek() == Some(keyword));
            match next {
                Some(&(_, kind)) if word == "each" && template.kind.is_none_or(|it| it == kind) => {
                    words.next();
                    template.kind = Some(kind);
                    template.parts.push(std::mem::take(&mut part));
                }
                _ => part.push(word),
            }
        }
        template.parts.push(part);
        template
    }

    fn fill(&self, kind: TargetKind, target: &str) -> String {
        if self.kind != Some(kind) {
            return self.text.to_owned();
        }
        self.parts.join(&target).join(" ")
    }
}

impl WhatifQuestion<'_> {
    /// Returns the kind of target that a fault names with `each`.
    #[must_use]
    pub fn target_kind(&self) -> Option<TargetKind> {
        self.faults.iter().find_map(|fault| FaultTemplate::parse(fault).kind)
    }

    /// Measures the cost of a short node timeout by pausing a master for four seconds. Returns the
    /// number of runs with a failover and the total number of runs.
    #[must_use]
    pub fn stall_failovers(&self, runner: &TrialRunner<'_>) -> Option<(usize, usize)> {
        const RUNS: u32 = 40;
        let master = self.running_masters().next()?;
        let master = self.cluster_plan().ok()?.roster.at(master.address)?;
        let pause = Step::Process(ProcessAction::Pause, vec![master]).with_duration(Span::secs(4));

        let without_faults = WhatifQuestion { faults: Vec::new(), ..self.clone() };
        let plan = without_faults.plan_with_extra_faults(&Mitigation::default(), &[pause]).ok()?;
        let trial = runner.run(&plan, self.runs.min(RUNS));
        Some((trial.runs_with_failover(), trial.runs()))
    }

    /// Returns one case for each target of the given kind.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn cases(&self, kind: TargetKind) -> Result<Vec<Case>, Box<Rejected>> {
        let names = match kind {
            TargetKind::Master => self.running_masters().map(ListedNode::display_name).collect(),
            TargetKind::Host => self.domain_names(DomainKind::Host)?,
            TargetKind::Zone => self.domain_names(DomainKind::Zone)?,
        };

        let templates = Vec::from_iter(self.faults.iter().map(|text| FaultTemplate::parse(text)));
        let mut cases = Vec::new();
        for name in names {
            let target = match kind {
                TargetKind::Master => name.clone(),
                TargetKind::Host => format!("host {name}"),
                TargetKind::Zone => format!("zone {name}"),
            };
            let faults = templates.iter().map(|template| template.fill(kind, &target)).collect();
            cases.push(Case { name, faults });
        }
        Ok(cases)
    }

    /// Returns names in alphabetical order, followed by IP addresses in numerical order.
    fn domain_names(&self, kind: DomainKind) -> Result<Vec<String>, Box<Rejected>> {
        let plan = self.cluster_plan()?;
        let domains = FailureDomain::all(&Vec::from_iter(plan.roster.members()), kind, &plan);
        let mut names = Vec::from_iter(domains.into_iter().map(|domain| domain.name));
        names.sort_by_cached_key(|name| name.parse::<IpAddr>().ok());
        Ok(names)
    }

    fn running_masters(&self) -> impl Iterator<Item = &ListedNode> {
        self.cluster.nodes.iter().filter(|node| node.is_up && node.slots().is_some())
    }
}
