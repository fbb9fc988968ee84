//! Explains why slots stay unavailable.

use std::io;

use crate::report::whatif::display_names;
use crate::report::whatif::words::{WrappingWriter, slots_of, with_verb, write_labelled};
use crate::report::words::join_names;
use crate::whatif::{NoRecoveryReason, names, without_eligible_replica};
use sim_engine::NodeNo;
use sim_scenario::plan::Plan;

/// Writes every reason that prevents a failover while the nodes in `down` are unavailable,
/// after the text `intro`.
pub(super) fn explain_no_failover(
    intro: &str,
    plan: &Plan,
    reason: &NoRecoveryReason,
    down: &[NodeNo],
    out: &mut WrappingWriter<'_>,
) -> io::Result<()> {
    // Completes sentences such as "2 of 3 masters are ...".
    let place = match display_names(plan, down).as_slice() {
        [host] if down.len() > 1 => format!("on {host}"),
        _ => "down".to_owned(),
    };

    let mut causes = Vec::new();
    if plan.roster.members().all(|node| down.contains(&node)) {
        let total = plan.roster.members().count();
        causes.push(format!("All {total} nodes are {place}."));
    } else {
        if let NoRecoveryReason::NoMajority { running, total: of } = reason {
            causes.push(explain_no_majority(plan, *running, *of, &place));
        }
        for master in without_eligible_replica(plan, down) {
            causes.extend(explain_no_eligible_replica(plan, master, down, &place));
        }
    }
    causes.extend(explain_other_cause(plan, reason));

    write_labelled(out, "Why", &format!("{intro}{}", causes.join(" ")))
}

/// Explains that the remaining masters have no quorum.
fn explain_no_majority(plan: &Plan, left: usize, of: usize, place: &str) -> String {
    let dead = of - left;
    let has_empty = plan.masters.iter().any(|master| master.slots.is_empty());
    let without_vote = if has_empty { " Masters without slots do not vote." } else { "" };
    let gone = match (dead, of) {
        (1, 1) => format!("The only master with slots is {place}."),
        (1, _) => format!("1 of {of} masters is {place}."),
        _ if left == 0 => format!("All {of} masters are {place}."),
        _ => format!("{dead} of {of} masters are {place}."),
    };
    let rest = match left {
        0 => "No master is left to vote for a failover.".to_owned(),
        1 => "The remaining master cannot form a quorum, so there is no failover.".to_owned(),
        _ => format!("The remaining {left} cannot form a quorum, so there is no failover."),
    };
    format!("{gone} {rest}{without_vote}")
}

/// Explains why a failed master has no replica that can be promoted.
///
/// `place` is either "down" or "on HOST", and completes "the master is ...".
fn explain_no_eligible_replica(
    plan: &Plan,
    master: NodeNo,
    down: &[NodeNo],
    place: &str,
) -> Option<String> {
    let shard = plan.masters.iter().position(|other| other.node == master)?;
    let subject = format!("{} ({})", names::node(plan, master), slots_of(plan, &[shard]));
    let replicas = &plan.masters[shard].replicas;

    let has_running_replica = replicas.iter().any(|replica| !down.contains(replica));
    if has_running_replica {
        let replicas_have =
            if replicas.len() == 1 { "only replica has" } else { "remaining replicas have" };
        return Some(format!(
            "{subject} is {place}, and its {replicas_have} automatic failover disabled."
        ));
    }

    Some(match replicas.len() {
        0 => format!("{subject} has no replica."),
        1 => format!("{subject} and its only replica are both {place}."),
        _ => format!("{subject} and all of its replicas are {place}."),
    })
}

/// Explains the reasons that do not follow from the set of stopped nodes.
fn explain_other_cause(plan: &Plan, reason: &NoRecoveryReason) -> Option<String> {
    Some(match reason {
        NoRecoveryReason::NoMajority { .. } | NoRecoveryReason::NoEligibleReplica(_) => {
            return None;
        }
        NoRecoveryReason::NewNodeIds(masters) => format!(
            "{} back without nodes.conf, and so with a new ID and no slots. The other nodes keep \
             the old ID as the slots' owner, and no replica replaces it.",
            nodes_with_verb(plan, masters, "comes", "come")
        ),
        NoRecoveryReason::AddressesChanged(nodes) => format!(
            "{} nodes move to new addresses before the others have learned them. Each still dials the \
             others' old addresses from its nodes.conf, so they never find each other.",
            nodes.len()
        ),
        NoRecoveryReason::TooFewReplicas(masters) => format!(
            "{} fewer replicas than min-replicas-to-write requires, so writes fail with \
             NOREPLICAS. Reads still work.",
            nodes_with_verb(plan, masters, "has", "have")
        ),
        NoRecoveryReason::NotPromoted(masters) => format!(
            "{} down, and no replica wins an election although a quorum is left. A replica does not \
             stand if it has not synced since it started, or if its data is too old.",
            nodes_with_verb(plan, masters, "is", "are")
        ),
        NoRecoveryReason::Unknown => {
            "The cause is none of those that this command recognises. To trace it, put \
            the faults in a scenario (`sim new --from`) and run `sim why`."
                .to_owned()
        }
    })
}

fn nodes_with_verb(plan: &Plan, nodes: &[NodeNo], singular: &str, plural: &str) -> String {
    let names: Vec<String> = nodes.iter().map(|&node| names::node(plan, node)).collect();
    with_verb(&names, singular, plural)
}

/// Describes the failovers that turned the roles of `before` into those of `after`.
pub(super) fn earlier_failovers(before: &Plan, after: &Plan, down: &[NodeNo]) -> String {
    let pairs = before.masters.iter().zip(&after.masters);
    let promoted = pairs.filter(|(old, new)| old.node != new.node && down.contains(&new.node));
    let promoted: Vec<String> = promoted.map(|(_, new)| names::node(after, new.node)).collect();
    match promoted.len() {
        0 => String::new(),
        1 => format!("An earlier failover has made {} a master. ", promoted[0]),
        _ => format!("Earlier failovers have made {} masters. ", join_names(&promoted)),
    }
}
