//! Merges a cut that comes and goes into one fact.

use crate::trace::summary::fact::{FlappingCut, LinkFaultEvent, SummaryFact, TimedFact};
use sim_core::Span;

/// Fewer cuts are listed one by one.
const CUTS_MIN: usize = 3;

/// Replaces each series of equal cuts and their repairs. `faults` is in time order.
pub(super) fn merge(faults: Vec<TimedFact<'static>>) -> Vec<TimedFact<'static>> {
    // The other facts keep their places, even if they interrupt a series.
    let (network, mut merged): (Vec<_>, Vec<_>) =
        faults.into_iter().partition(|timed| is_cut(&timed.fact) || is_repair(&timed.fact));

    let mut rest = &network[..];
    while let Some(first) = rest.first() {
        let is_cycle = |[cut, repair]: &&[TimedFact<'_>; 2]| {
            is_same_cut(&first.fact, &cut.fact) && repairs_cut(&cut.fact, &repair.fact)
        };
        let cycles = Vec::from_iter(rest.as_chunks().0.iter().take_while(is_cycle));
        if cycles.len() < CUTS_MIN {
            merged.push(first.clone());
            rest = &rest[1..];
            continue;
        }

        let lengths = cycles.iter().map(|[cut, repair]| repair.at.since(cut.at));
        let cut = FlappingCut {
            cut: first.fact.clone(),
            count: cycles.len(),
            from: first.at,
            to: rest[2 * cycles.len() - 1].at,
            longest: lengths.fold(Span::ZERO, Span::max),
        };
        merged.push(TimedFact { fact: SummaryFact::Flap(Box::new(cut)), ..first.clone() });
        rest = &rest[2 * cycles.len()..];
    }
    merged
}

fn is_cut(fact: &SummaryFact<'_>) -> bool {
    matches!(fact, SummaryFact::Partitioned(_) | SummaryFact::LinkFault(_, LinkFaultEvent::Cut))
}

fn is_repair(fact: &SummaryFact<'_>) -> bool {
    matches!(
        fact,
        SummaryFact::Healed
            | SummaryFact::LinkFault(_, LinkFaultEvent::Restored)
            | SummaryFact::StillPartitioned(_)
    )
}

/// Ignores the masters on each side, which a failover changes.
fn is_same_cut(one: &SummaryFact<'_>, other: &SummaryFact<'_>) -> bool {
    match (one, other) {
        (SummaryFact::Partitioned(one), SummaryFact::Partitioned(other)) => {
            let sides = one.sides.iter().map(|side| (&side.nodes, side.has_clients));
            sides.eq(other.sides.iter().map(|side| (&side.nodes, side.has_clients)))
        }
        _ => is_cut(one) && one == other,
    }
}

/// Returns true if `repair` restores all paths of `cut`.
fn repairs_cut(cut: &SummaryFact<'_>, repair: &SummaryFact<'_>) -> bool {
    match (cut, repair) {
        (
            SummaryFact::LinkFault(paths, _),
            SummaryFact::LinkFault(restored, LinkFaultEvent::Restored),
        ) => paths == restored,
        _ => *repair == SummaryFact::Healed,
    }
}
