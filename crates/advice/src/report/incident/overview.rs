//! The summary of many incidents, with one line for each.

use std::collections::BTreeMap;
use std::io::{self, Write};

use crate::incident::{FailoverOutcome, FailureCause, LoggedIncident};
use crate::report::incident::{date_and_time, short_ids, words, write_incident};
use sim_runner::report::Width;

/// Writes a summary, a table of all incidents, and the worst one in full.
pub(super) fn text(incidents: &[LoggedIncident], out: &mut dyn Write) -> io::Result<()> {
    let numbered = (1_usize..).zip(incidents);
    let worst = numbered.clone().max_by_key(|(_, incident)| severity(incident));
    let Some((worst_number, worst)) = worst else { return Ok(()) };

    let summary = format!(
        "{} incidents, by cause: {}. Number {worst_number} (*) looks the worst, and is explained \
         below. `--format json` explains them all.",
        incidents.len(),
        cause_counts(incidents)
    );
    writeln!(out, "{}", Width::default().wrap_paragraph(&summary))?;

    let width = incidents.iter().map(|incident| outcome(incident).len()).max().unwrap_or(0);
    writeln!(out, "      {:19}  {:7}  {:width$}  node", "time", "cause", "outcome")?;
    for (number, incident) in numbered {
        let mark = if number == worst_number { '*' } else { ' ' };
        writeln!(
            out,
            "{mark} {number:2}. {:19}  {:7}  {:width$}  {}",
            date_and_time(incident.at),
            words::cause_name(incident.cause),
            outcome(incident),
            node(incident)
        )?;
    }
    writeln!(out)?;
    write_incident(worst_number, worst, out)
}

/// The fields are in order of importance.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Severity {
    has_wiped_replica: bool,
    may_still_be_down: bool,
    cause_rank: u8,
    is_master: bool,
}

fn severity(incident: &LoggedIncident) -> Severity {
    use FailoverOutcome::{ManualTimedOut, NotNeeded, Promoted, RestartedBeforeFailover, Unknown};

    let is_blocked = !matches!(
        incident.outcome,
        Promoted | NotNeeded | RestartedBeforeFailover | ManualTimedOut | Unknown
    );
    let has_ended = incident.returned_at.or(incident.recovered_at).is_some();
    let cause_rank = match incident.cause {
        FailureCause::Manual => 0,
        FailureCause::Stopped => 1,
        FailureCause::Unknown | FailureCause::Exited | FailureCause::Unresponsive => 2,
        FailureCause::Stalled | FailureCause::Partitioned => 3,
        FailureCause::Killed | FailureCause::UncleanRestart => 4,
        FailureCause::CrashReport => 5,
    };
    Severity {
        has_wiped_replica: incident.wiped_replica,
        may_still_be_down: (is_blocked || incident.is_majority_loss) && !has_ended,
        cause_rank,
        is_master: incident.is_master == Some(true),
    }
}

fn cause_counts(incidents: &[LoggedIncident]) -> String {
    let mut counts = BTreeMap::new();
    for incident in incidents {
        *counts.entry(words::cause_name(incident.cause)).or_insert(0) += 1;
    }
    Vec::from_iter(counts.iter().map(|(cause, count)| format!("{count} {cause}"))).join(", ")
}

fn outcome(incident: &LoggedIncident) -> &'static str {
    if incident.wiped_replica { "replica wiped" } else { words::outcome_name(incident.outcome) }
}

fn node(incident: &LoggedIncident) -> String {
    if incident.is_majority_loss {
        return "(cluster state `fail`)".to_owned();
    }
    let node = &incident.node;
    if let Some(name) = node.log.as_ref().or(node.address.as_ref()) {
        return name.clone();
    }
    node.id.map_or_else(|| "unknown".to_owned(), |id| short_ids(&id.to_string()))
}
