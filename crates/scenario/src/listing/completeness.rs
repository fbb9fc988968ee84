//! Rejects listings that do not describe a whole, existing cluster. Otherwise a line that was not
//! pasted would be reported as a failed master, a missing replica or unassigned slots.

use crate::listing::sources::Listings;
use crate::listing::views::ListingKind;
use crate::listing::{
    EvidenceKind, ListedCluster, ListingError, ListingErrorKind, MergedListings, NodeListing,
    TextRange,
};
use sim_core::{NodeId, SLOTS, SlotSet};

/// Rejects a listing that lacks slots, nodes or replicas if its command may have dropped them.
pub(super) fn reject_filtered(
    views: &[NodeListing],
    cluster: &ListedCluster,
) -> Result<(), Vec<ListingError>> {
    for view in views {
        let Some(place) = &view.filter else { continue };
        let mut replicated = SlotSet::default();
        for master in view.entries.iter().filter(|entry| replica_count(view, entry.id) > 0) {
            replicated.union_with(&master.slots);
        }
        if replicated.len() < SLOTS || view.entries.len() < cluster.nodes.len() {
            return reject(ListingErrorKind::Filtered, place);
        }
    }
    Ok(())
}

/// Fails if lines seem to have been lost when the listings were copied: they lack nodes or slots
/// that the server or redis-cli would have printed.
pub(super) fn reject_truncated(
    sources: &Listings,
    listings: &MergedListings,
) -> Result<(), Vec<ListingError>> {
    let lacks_masters = !listings.unowned.is_empty() || !listings.missing.is_empty();

    // If something is missing, the unrecognised lines may be fragments of it, so report them.
    let has_damaged_entry = sources
        .signals
        .iter()
        .any(|signal| matches!(signal.kind, EvidenceKind::DamagedEntry { .. }));
    if (lacks_masters || has_damaged_entry) && !sources.errors.is_empty() {
        return Err(sources.errors.clone());
    }

    // Every CLUSTER NODES listing must be complete.
    for view in sources.views.iter().filter(|view| view.kind == ListingKind::Nodes) {
        reject_unlisted_masters(view)?;
        let lacks_nodes = view.entries.len() < listings.cluster.nodes.len();
        if view.lacks_own_entry() && (lacks_masters || lacks_nodes) {
            return reject(ListingErrorKind::OmittedLines, &view.entries[0].span);
        }
    }

    // The output of `--cluster check` may be truncated, as long as another listing is not.
    let reports_uncovered =
        sources.signals.iter().any(|signal| signal.kind == EvidenceKind::UncoveredSlots);
    let has_unreported_gap = lacks_masters && !reports_uncovered;
    if sources.views.iter().all(|view| is_truncated_check(view, has_unreported_gap))
        && let Some(last) = sources.views.last().and_then(|view| view.entries.last())
    {
        return reject(ListingErrorKind::OmittedLines, &last.span);
    }
    Ok(())
}

/// Rejects a replica whose master has no entry. A server prints `-` for a master that it does not
/// know.
fn reject_unlisted_masters(view: &NodeListing) -> Result<(), Vec<ListingError>> {
    for replica in &view.entries {
        let Some(master) = replica.master else { continue };
        if !view.entries.iter().any(|entry| entry.id == master) {
            return reject(ListingErrorKind::NoMaster, &replica.span);
        }
    }
    Ok(())
}

/// Returns true for `--cluster check` output that lists fewer replicas than it counts, or in which
/// no unreachable node explains a gap in the slots.
fn is_truncated_check(view: &NodeListing, has_unreported_gap: bool) -> bool {
    if view.kind != ListingKind::Check {
        return false;
    }
    let lacks_replicas =
        view.entries.iter().any(|master| master.details.replicas > replica_count(view, master.id));
    lacks_replicas || (has_unreported_gap && view.unreachable.is_empty())
}

/// Drops the proposals of `--cluster create` if another listing shows the outcome. Fails if there is
/// none, and the command did not succeed.
pub(super) fn discard_create_proposals(sources: &mut Listings) -> Result<(), Vec<ListingError>> {
    if sources.views.iter().any(|view| !view.is_planned) {
        sources.views.retain(|view| !view.is_planned);
        return Ok(());
    }

    let has_failed = sources.signals.iter().any(|signal| {
        matches!(signal.kind, EvidenceKind::JoinPending | EvidenceKind::NodeNotEmpty)
    });
    match sources.views.first() {
        Some(plan) if has_failed => {
            let command = "an unfinished redis-cli --cluster create";
            reject(ListingErrorKind::OtherCommand(command), &plan.entries[0].span)
        }
        _ => Ok(()),
    }
}

fn replica_count(view: &NodeListing, master: NodeId) -> usize {
    view.entries.iter().filter(|entry| entry.master == Some(master)).count()
}

fn reject(problem: ListingErrorKind, place: &TextRange) -> Result<(), Vec<ListingError>> {
    Err(vec![ListingError { problem, span: place.clone(), related: None }])
}
