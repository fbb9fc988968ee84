//! Reports what a procedure makes worse, and the weakness that the cluster had before it.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::base::membership::StaleEntry;
use crate::campaign::comparison::weakness::{RestartLoss, Weakness};
use crate::campaign::comparison::{Comparison, Observation};
use crate::exhaustive::survival::{SurvivalFault, SurvivalFaultKind};
use crate::report::abbreviated_list;
use crate::report::layout::{COLUMNS, wrap_with_indents};
use crate::report::survival::table::RowResult;
use crate::report::survival::{FaultCases, SurvivalReport};
use sim_analysis::trace::format::capitalize;
use sim_analysis::trial::Recovery;
use sim_core::Seed;

const REWRITE_REMEDY: &str = "Remedy: after the change, run CONFIG REWRITE on each of these nodes. \
    If you edit their config files or a ConfigMap instead, add that as a `configure` step.";
const LOGIN_REMEDY: &str = "Remedy: make the same change on every node, replicas included, and \
    save it with CONFIG REWRITE, or with ACL SAVE if there is an `aclfile`.";
const AOF_REMEDY: &str = "Remedy: first run CONFIG SET appendonly yes, and wait until the server \
    has written its AOF.";
const FORGET_REMEDY: &str = "Remedy: if it is gone for good, stop it, and send CLUSTER FORGET to \
    every other node, replicas included, within 60 s.";

impl Weakness {
    fn aspect(&self) -> &'static str {
        match self {
            Weakness::StaysDown | Weakness::Unconfirmed => "service",
            Weakness::LosesShard { .. } | Weakness::LosesData { .. } => "data",
            Weakness::UndoesSetting { .. } => "settings",
            Weakness::Unsynced(_) => "syncing",
            Weakness::LacksLogin { .. } | Weakness::GainsLogin { .. } => "logins",
            Weakness::StaleEntry(_) => "membership",
        }
    }

    /// Returns a clause for a row of the table.
    pub(super) fn summary(&self) -> &'static str {
        match self {
            Weakness::StaysDown => "the outage never ends",
            Weakness::LosesShard { .. } => "no copy of a shard is left",
            Weakness::LosesData { .. } => "a master loses data",
            Weakness::UndoesSetting { .. } => "a setting is undone",
            Weakness::Unsynced(_) => "a replica does not sync",
            Weakness::LacksLogin { .. } | Weakness::GainsLogin { .. } => "the logins differ",
            Weakness::StaleEntry(_) => "a former member is still listed",
            Weakness::Unconfirmed => "WAIT confirms no write",
        }
    }

    fn remedy(&self) -> Option<&'static str> {
        match self {
            Weakness::UndoesSetting { .. } => Some(REWRITE_REMEDY),
            Weakness::LacksLogin { .. } | Weakness::GainsLogin { .. } => Some(LOGIN_REMEDY),
            Weakness::LosesData { loss: RestartLoss::EmptyAof, .. } => Some(AOF_REMEDY),
            Weakness::StaleEntry(_) => Some(FORGET_REMEDY),
            Weakness::StaysDown
            | Weakness::Unconfirmed
            | Weakness::LosesShard { .. }
            | Weakness::LosesData { .. }
            | Weakness::Unsynced(_) => None,
        }
    }
}

impl<'a> SurvivalReport<'a> {
    /// Returns the first regression of each kind, unless the script's own outage accounts for it.
    fn first_regressions(&self) -> impl Iterator<Item = &'a Observation> {
        let all = self.report.stats.regressions();
        let kinds = all.chunk_by(|one, next| one.weakness.rank() == next.weakness.rank());
        let stays_down = self.report.stats.has_endless_outage();
        kinds
            .map(|kind| &kind[0])
            .filter(move |it| !stays_down || it.weakness != Weakness::StaysDown)
    }

    fn fault_of(&self, observation: &Observation) -> Option<&'a SurvivalFault> {
        Some(self.survival.loss(Seed(observation.case?)))
    }

    /// Returns a clause on the first regression.
    pub(in crate::report) fn describe_regression(&self) -> Option<String> {
        Some(self.describe_weakness(self.first_regressions().next()?))
    }

    pub(super) fn describe_regression_by_restart(&self) -> Option<String> {
        let is_restart = |fault: &SurvivalFault| fault.kind.restarts_domain();
        let mut regressions = self.report.stats.regressions().iter();
        let first = regressions.find(|it| self.fault_of(it).is_some_and(is_restart))?;
        Some(self.describe_weakness(first))
    }

    /// Returns a clause on the first weakness that is no regression.
    pub(super) fn describe_old_weakness(&self) -> Option<String> {
        let old = self.report.stats.comparison.as_ref()?.old_weakness.as_ref()?;
        let weakness = self.describe_weakness(&old.observation);
        Some(if old.is_unchanged {
            format!("before and after the script, {weakness}")
        } else {
            format!("after the script, {weakness}, but it had a weakness of that kind before")
        })
    }

    fn describe_weakness(&self, observation: &Observation) -> String {
        let fault = self.fault_of(observation);
        let cause = fault.map(|fault| self.describe(fault)).unwrap_or_default();
        let state_of = |node: u32, state: &str| {
            let node = self.node_name(node);
            let Some(fault) = fault else { return format!("{node} is {state}") };
            match self.survival.domain(fault).filter(|_| fault.kind == SurvivalFaultKind::CutOff) {
                Some(domain) => format!("isolating {} leaves {node} {state}", domain.label()),
                None => format!("{cause} leaves {node} {state}"),
            }
        };

        match &observation.weakness {
            Weakness::StaysDown if fault.is_none() => "some slots are not served".to_owned(),
            Weakness::StaysDown => format!("the cluster does not survive {cause}"),
            Weakness::Unconfirmed => format!("WAIT confirms no write to some slots after {cause}"),
            Weakness::LosesShard { master } => {
                format!("{cause} leaves no copy of the keys of {}", self.node_name(*master))
            }
            Weakness::LosesData { loss: RestartLoss::SinceSnapshot, .. } => {
                format!("{cause} loses the writes since the last snapshot")
            }
            Weakness::LosesData { loss: RestartLoss::EmptyAof, .. } => {
                format!("{cause} loses the keys of a shard, because its new AOF is empty")
            }
            Weakness::LosesData { loss: RestartLoss::NoPersistence, .. } => {
                format!("{cause} loses the keys of a shard that has no save points and no AOF")
            }
            Weakness::UndoesSetting { .. } => {
                format!("a restart undoes the change of {}", self.undone_settings().0)
            }
            Weakness::Unsynced(unsynced) => state_of(unsynced.replica, "unable to sync"),
            Weakness::LacksLogin { node, user } => {
                state_of(*node, &format!("without a login of user `{user}`"))
            }
            Weakness::GainsLogin { node, user } => {
                state_of(*node, &format!("with a login of user `{user}` that no node had"))
            }
            Weakness::StaleEntry(entry) => self.describe_stale_entry(entry),
        }
    }

    fn describe_stale_entry(&self, entry: &StaleEntry) -> String {
        let member = self.node_name(entry.listed_by);
        let node = entry.node.map_or(entry.id.as_str(), |node| self.node_name(node));
        if entry.is_forgotten {
            format!("{member} lists the forgotten node {node}")
        } else {
            format!("{member} lists node {node}, which is no longer a running member")
        }
    }

    /// Formats the directives that a restart reverts, and the affected nodes, as two lists.
    fn undone_settings(&self) -> (String, String) {
        let mut directives = BTreeSet::new();
        let mut nodes = BTreeSet::new();
        for regression in self.report.stats.regressions() {
            if let Weakness::UndoesSetting { node, directive } = &regression.weakness {
                directives.insert(format!("`{directive}`"));
                nodes.insert(*node);
            }
        }
        let names = Vec::from_iter(nodes.into_iter().map(|node| self.node_name(node)));
        (abbreviated_list(&Vec::from_iter(directives)), abbreviated_list(&names))
    }

    /// Returns the result of a row, if one of its test cases has a regression.
    pub(super) fn regression_row(&self, faults: &[FaultCases<'_>]) -> Option<RowResult> {
        let is_in = |regression: &Observation, fault: &FaultCases<'_>| {
            fault.cases.iter().any(|(seed, _)| regression.case == Some(seed.0))
        };
        let regressions = self.report.stats.regressions();
        let first = regressions.iter().find(|it| faults.iter().any(|fault| is_in(it, fault)))?;

        let mut names = Vec::new();
        for fault in faults {
            let mut same_kind =
                regressions.iter().filter(|it| it.weakness.rank() == first.weakness.rank());
            if same_kind.any(|regression| is_in(regression, fault)) {
                names.extend(fault.name.clone());
            }
        }
        Some(RowResult::failing(&names, first.weakness.summary()))
    }

    /// Returns a paragraph for each kind of regression, except those that another paragraph explains.
    pub(super) fn regression_paragraphs(&self) -> Vec<Vec<String>> {
        let comparison = self.report.stats.comparison.as_ref();
        let new_outages = Vec::from_iter(comparison.into_iter().flat_map(Comparison::new_outages));
        let is_explained = |regression: &Observation| match regression.weakness {
            Weakness::StaysDown => self.first_counterexample().is_some(),
            Weakness::LosesShard { .. } | Weakness::Unconfirmed => {
                regression.case.is_some_and(|case| new_outages.contains(&case))
            }
            _ => false,
        };
        let shown = self.first_regressions().filter(|regression| !is_explained(regression));
        shown.map(|regression| self.regression_paragraph(regression)).collect()
    }

    fn regression_paragraph(&self, regression: &Observation) -> Vec<String> {
        let Observation { case, weakness } = regression;
        let sentence = match (weakness, *case) {
            (Weakness::StaysDown | Weakness::Unconfirmed, Some(case)) => {
                self.reasons(Seed(case), Recovery::describe)
            }
            (Weakness::Unsynced(replica), _) => self.describe_unsynced_replica(replica) + ".",
            (Weakness::UndoesSetting { .. }, _) => {
                let (directives, nodes) = self.undone_settings();
                format!("The script changes {directives} on {nodes}, but not in the config file.")
            }
            (Weakness::LacksLogin { node, user }, _) => format!(
                "A master accepts user `{user}` with a password and permissions that {} {}lacks.",
                self.node_name(*node),
                if case.is_some() { "then " } else { "" }
            ),
            _ => capitalize(&self.describe_weakness(regression)) + ".",
        };

        // A timeline shows neither settings nor logins.
        let is_in_timeline =
            matches!(weakness, Weakness::StaysDown | Weakness::Unconfirmed | Weakness::Unsynced(_));
        let case = case.filter(|_| !matches!(weakness, Weakness::UndoesSetting { .. }));
        let mut lines = Vec::new();
        if let Some(case) = case {
            lines.extend(self.steps(&self.campaign.generate_case(Seed(case))));
        }
        lines.extend(wrap_with_indents(&sentence, "  ", "  "));
        let remedy = match weakness {
            Weakness::Unsynced(replica) => self.sync_remedy(replica, case.map(Seed)),
            _ => weakness.remedy().map(str::to_owned),
        };
        if let Some(remedy) = remedy {
            lines.extend(wrap_with_indents(&remedy, "  ", "  "));
        }
        if let Some(case) = case.filter(|_| is_in_timeline) {
            lines.extend(self.report.context.replay.timeline_lines(&case.to_string(), COLUMNS));
        }
        lines
    }

    /// Returns the record of the comparison for the JSON summary, if there has been one.
    pub(in crate::report) fn comparison_record(&self) -> Option<Value> {
        self.report.stats.comparison.as_ref()?;
        let regressions = self.first_regressions().map(|regression| {
            json!({
                "aspect": regression.weakness.aspect(),
                "text": self.describe_weakness(regression),
                "id": regression.case.map(|case| case.to_string()),
            })
        });
        Some(json!({
            "worse": regressions.collect::<Value>(),
            "old_weakness": self.describe_old_weakness(),
        }))
    }
}
