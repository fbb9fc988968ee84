//! Finds the symptoms that a few lines prove on their own, without a model of the whole cluster.

use std::collections::BTreeMap;

use crate::diagnosis::cluster_info;
use sim_core::SLOTS;
use sim_scenario::listing::{
    Evidence, EvidenceKind, ListedEntry, ListedFlags, ListedHealth, ListedHost, NodeListing,
};

/// What the input shows about the majority of the masters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MajorityStatus {
    Lost,
    NotKnownLost,
}

/// A sign of trouble with known causes. Causes are ordered before their effects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Symptom {
    /// Two listings from the same node differ.
    ViewChanged,
    ClusterDisabled,
    /// `--cluster create` found the same node ID at several addresses.
    SharedId,
    /// Several node IDs are listed at one address.
    SharedAddress,
    NodeNotEmpty,
    /// A node lists some members at a loopback address, and others elsewhere.
    MixedLoopback,
    JoinPending,
    /// A node has sent bus messages or knows peers, but has received no message.
    NoBusMessages,
    /// A node flags every peer as failing.
    Isolated,
    /// A node has neither peers nor slots.
    NeverJoined,
    /// A node has slots, but no peers.
    NoPeers,
    NoSlots,
    UnassignedSlots,
    /// redis-cli found no owner for some slots among the nodes that it reached.
    UncoveredSlots,
    /// A node reaches no majority of the masters.
    Minority,
    FailedMaster,
    LostAddress,
    Suspected,
    /// A node without slots is flagged FAIL.
    FailedNode,
    Handshake,
    /// A node with peers has no address in its own entry.
    NoOwnAddress,
    /// A client could not connect to the target of a redirect.
    UnreachableRedirect,
    ConnectionFailed,
    MigrationFailed,
    RebalanceUnfinished,
    OpenSlots,
    Disagreement,
    ClusterDown,
    PersistenceError,
    WritesBlocked,
    NotInSync,
    /// A replica may have skipped commands from its master.
    UnexpectedErrors,
    EmptyMaster,
    NoReplica,
    PodNotReady,
    PodRestarts,
    WorkerNotReady,
}

/// The evidence for each symptom: lines of the input, or the names of nodes.
pub(crate) type SymptomEvidence = BTreeMap<Symptom, Vec<String>>;

/// Returns the symptoms in `listings` and `evidences`, each with its evidence.
pub(super) fn find(listings: &[NodeListing], evidences: &[Evidence]) -> SymptomEvidence {
    let mut found = cluster_info::symptoms(evidences);
    for signal in evidences {
        if let Some(symptom) = evidence_symptom(signal, evidences) {
            found.push((symptom, signal.quote.clone()));
        }
    }
    for listing in listings {
        found.extend(listing_symptoms(listing));
    }

    // Look for two addresses with one ID in the layout that `--cluster create` proposes. The
    // parser starts a new listing at a repeated ID, so the search must span listings.
    let plans = listings.iter().filter(|listing| listing.is_planned);
    let mut first_by_id = BTreeMap::new();
    for entry in plans.flat_map(|plan| &plan.entries) {
        let first = *first_by_id.entry(entry.id).or_insert(entry);
        if name(first) != name(entry) {
            found.push((Symptom::SharedId, format!("{} and {}", name(first), name(entry))));
        }
    }

    let mut symptoms = SymptomEvidence::new();
    for (symptom, evidence) in found {
        symptoms.entry(symptom).or_default().push(evidence);
    }
    symptoms
}

/// Returns the symptom that `evidence`, which is one of `evidences`, proves.
pub(super) fn evidence_symptom(evidence: &Evidence, evidences: &[Evidence]) -> Option<Symptom> {
    Some(match &evidence.kind {
        EvidenceKind::ClusterDisabled => Symptom::ClusterDisabled,
        EvidenceKind::NodeNotEmpty => Symptom::NodeNotEmpty,
        EvidenceKind::JoinPending => Symptom::JoinPending,
        EvidenceKind::UncoveredSlots => Symptom::UncoveredSlots,
        EvidenceKind::MigrationFailed => Symptom::MigrationFailed,
        EvidenceKind::RebalanceUnfinished => Symptom::RebalanceUnfinished,
        EvidenceKind::OpenSlots => Symptom::OpenSlots,
        EvidenceKind::Disagreement => Symptom::Disagreement,
        EvidenceKind::ClusterDown => Symptom::ClusterDown,
        EvidenceKind::PersistenceError => Symptom::PersistenceError,
        EvidenceKind::WritesBlocked => Symptom::WritesBlocked,
        EvidenceKind::NotInSync => Symptom::NotInSync,
        EvidenceKind::UnexpectedErrors => Symptom::UnexpectedErrors,
        EvidenceKind::EmptyMaster => Symptom::EmptyMaster,
        EvidenceKind::NoReplica => Symptom::NoReplica,
        EvidenceKind::PodNotReady => Symptom::PodNotReady,
        EvidenceKind::PodRestarts => Symptom::PodRestarts,
        EvidenceKind::WorkerNotReady => Symptom::WorkerNotReady,
        EvidenceKind::DamagedEntry { flags, has_slots } => {
            // A single entry cannot show that the majority is lost.
            flag_symptoms(*flags, *has_slots, MajorityStatus::NotKnownLost)?
        }
        EvidenceKind::ConnectionFailed(host, port) => {
            let redirect = EvidenceKind::Redirected(host.clone(), *port);
            if !evidences.iter().any(|other| other.kind == redirect) {
                return None;
            }
            Symptom::UnreachableRedirect
        }
        _ => return None,
    })
}

/// Returns the symptoms in one listing, each with the name of the affected node.
fn listing_symptoms(listing: &NodeListing) -> Vec<(Symptom, String)> {
    let peers: Vec<&ListedEntry> = listing
        .entries
        .iter()
        .filter(|entry| !entry.flags.myself && !entry.flags.handshake)
        .collect();
    let has_remote_peer =
        peers.iter().any(|peer| matches!(peer.host, Some(ListedHost::Ip(ip)) if !ip.is_loopback()));
    let covers_all_slots = listing.assigned_slots().len() == SLOTS;
    let is_minority = covers_all_slots && listing.lacks_quorum();
    let majority = if is_minority { MajorityStatus::Lost } else { MajorityStatus::NotKnownLost };

    let mut found = Vec::new();
    for entry in &listing.entries {
        let mut symptoms =
            Vec::from_iter(flag_symptoms(entry.flags, !entry.slots.is_empty(), majority));
        if !entry.open_slots.is_empty() && listing.has_epochs() {
            symptoms.push(Symptom::OpenSlots);
        }

        // `--cluster check` shows the first node at the address that the operator typed.
        let is_loopback = matches!(entry.host, Some(ListedHost::Ip(ip)) if ip.is_loopback());
        if is_loopback && has_remote_peer && (listing.has_epochs() || listing.is_planned) {
            symptoms.push(Symptom::MixedLoopback);
        }

        if entry.flags.myself && !peers.is_empty() {
            if entry.host.is_none() {
                symptoms.push(Symptom::NoOwnAddress);
            }
            if peers.len() > 1
                && peers.iter().all(|peer| peer.flags.is_failing())
                && covers_all_slots
            {
                symptoms.push(Symptom::Isolated);
            }
        }
        found.extend(symptoms.into_iter().map(|symptom| (symptom, name(entry))));
    }
    found
}

fn flag_symptoms(flags: ListedFlags, has_slots: bool, majority: MajorityStatus) -> Option<Symptom> {
    if flags.handshake {
        return Some(Symptom::Handshake);
    }
    if flags.noaddr {
        return Some(Symptom::LostAddress);
    }

    match flags.health {
        ListedHealth::Healthy => None,
        _ if has_slots && majority == MajorityStatus::Lost => Some(Symptom::Minority),
        ListedHealth::Suspected => Some(Symptom::Suspected),
        ListedHealth::Failed if has_slots => Some(Symptom::FailedMaster),
        ListedHealth::Failed => Some(Symptom::FailedNode),
    }
}

pub(super) fn name(entry: &ListedEntry) -> String {
    match &entry.host {
        Some(ListedHost::Ip(ip)) => std::net::SocketAddr::new(*ip, entry.port).to_string(),
        Some(ListedHost::Name(host)) => format!("{host}:{}", entry.port),
        None => format!("{}...", &entry.id.to_string()[..8]),
    }
}
