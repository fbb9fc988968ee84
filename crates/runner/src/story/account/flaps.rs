//! Merges a cut that comes and goes into one fact.

use crate::story::account::fact::{Fact, Flap, LinkEvent, Timed};
use sim_store::time::Span;

/// Fewer cuts are listed one by one.
const CUTS_MIN: usize = 3;

/// Replaces each series of equal cuts and their repairs. `faults` is in time order.
pub(super) fn merge(faults: Vec<Timed<'static>>) -> Vec<Timed<'static>> {
    // The other facts keep their places, even if they interrupt a series.
    let (network, mut merged): (Vec<_>, Vec<_>) =
        faults.into_iter().partition(|timed| is_cut(&timed.fact) || is_repair(&timed.fact));

    let mut rest = &network[..];
    while let Some(first) = rest.first() {
        let is_cycle = |pair: &&[Timed<'_>]| {
            is_same_cut(&first.fact, &pair[0].fact) && ends(&pair[0].fact, &pair[1].fact)
        };
        let cycles = Vec::from_iter(rest.chunks_exact(2).take_while(is_cycle));
        if cycles.len() < CUTS_MIN {
            merged.push(first.clone());
            rest = &rest[1..];
            continue;
        }

        let lengths = cycles.iter().map(|pair| pair[1].at.since(pair[0].at));
        let flap = Flap {
            cut: first.fact.clone(),
            times: cycles.len(),
            from: first.at,
            to: rest[2 * cycles.len() - 1].at,
            longest: lengths.fold(Span::ZERO, Span::max),
        };
        merged.push(Timed { fact: Fact::Flap(Box::new(flap)), ..first.clone() });
        rest = &rest[2 * cycles.len()..];
    }
    merged
}

fn is_cut(fact: &Fact<'_>) -> bool {
    matches!(fact, Fact::Split(_) | Fact::Links(_, LinkEvent::Cut))
}

fn is_repair(fact: &Fact<'_>) -> bool {
    matches!(fact, Fact::Healed | Fact::Links(_, LinkEvent::Restored) | Fact::StillSplit(_))
}

/// Ignores the masters on each side, which a failover changes.
fn is_same_cut(one: &Fact<'_>, other: &Fact<'_>) -> bool {
    match (one, other) {
        (Fact::Split(one), Fact::Split(other)) => {
            let sides = one.sides.iter().map(|side| (&side.nodes, side.has_clients));
            sides.eq(other.sides.iter().map(|side| (&side.nodes, side.has_clients)))
        }
        _ => is_cut(one) && one == other,
    }
}

/// Returns true if `repair` restores all paths of `cut`.
fn ends(cut: &Fact<'_>, repair: &Fact<'_>) -> bool {
    match (cut, repair) {
        (Fact::Links(paths, _), Fact::Links(restored, LinkEvent::Restored)) => paths == restored,
        _ => *repair == Fact::Healed,
    }
}
