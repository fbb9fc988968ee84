//! Describes what a bus message has changed on its receiver.

use crate::playground::messages::PeerNames;
use sim_analysis::trace::Quorum;
use sim_analysis::trace::format::slots_phrase;
use sim_analysis::trace::formatter::EventFormatter;
use sim_core::{Defects, NodeIx, SlotSet};
use sim_engine::{NodeNo, NodeView};
use sim_node::{FailEvidence, NodeRole, Notice};
use sim_scenario::durations::duration;
use sim_scenario::units::plural;

/// In a mass failure, one heartbeat carries many reports.
const SENTENCES_MAX: usize = 12;

/// The notices that one message has caused, with the receiver's view after them.
pub(super) struct ReceivedMessage<'a> {
    pub(super) receiver: NodeNo,
    pub(super) view: &'a NodeView,
    pub(super) defects: Defects,
    pub(super) notices: &'a [Notice],
    pub(super) names: PeerNames<'a>,
    pub(super) formatter: EventFormatter<'a>,
}

impl ReceivedMessage<'_> {
    /// Returns a sentence for each change.
    pub(super) fn changes(&self) -> Vec<String> {
        let receiver = self.names.names.name(self.receiver);
        let predicates = self.notices.iter().filter_map(|&notice| self.describe_notice(notice));
        let mut sentences = Vec::from_iter(predicates.map(|text| format!("{receiver} {text}.")));
        if sentences.len() > SENTENCES_MAX {
            let omitted = sentences.split_off(SENTENCES_MAX - 1).len();
            sentences.push(format!("There are {omitted} more changes."));
        }
        sentences
    }

    fn describe_notice(&self, notice: Notice) -> Option<String> {
        let name = |id| self.names.of(id);
        let is_own = |id| self.view.id() == Some(id);
        Some(match notice {
            // Failure detection.
            Notice::ReportAdded { suspect: peer, .. } => return self.new_report(peer),
            Notice::ReportRemoved { suspect: peer, reporter } => {
                format!("drops the report of {} about {}", name(reporter), name(peer))
            }
            Notice::Fail { peer, evidence: FailEvidence::Majority { reporters, needed } } => {
                let reports = progress(self.names.ids.group(reporters).len(), needed, "report");
                format!("now has {reports} about {}, and marks it as FAIL", name(peer))
            }
            Notice::Fail { peer, .. } => {
                format!("marks {} as FAIL, without counting reports", name(peer))
            }
            Notice::Pfail { peer, .. } => format!("flags {} as PFAIL", name(peer)),
            Notice::PfailCleared(peer) => format!("clears PFAIL for {}", name(peer)),
            Notice::FailCleared(peer) => format!("clears FAIL for {}", name(peer)),
            Notice::State { ok: true, .. } => "changes its cluster state to ok".to_owned(),
            Notice::State { ok: false, .. } => "changes its cluster state to fail".to_owned(),

            // Elections.
            Notice::ElectionScheduled { delay, .. } => {
                format!("schedules its election to start in {}", duration(delay.span()))
            }
            Notice::Election { epoch, .. } => format!("requests votes in epoch {epoch}"),
            Notice::Vote { to, epoch } => format!("votes for {} in epoch {epoch}", name(to)),
            Notice::VoteRefused { reason, .. } => {
                format!("does not vote: {}", self.formatter.describe_vote_denial(reason, None, 1))
            }
            Notice::VoteReceived { votes, needed, .. } => {
                format!("now has {}", progress(votes as usize, needed, "vote"))
            }
            Notice::Promoted { old_master, .. } => format!("replaces {}", name(old_master)),
            Notice::WritesPaused(replica) => {
                format!("pauses writes for the manual failover of {}", name(replica))
            }

            // Roles, slots and epochs.
            Notice::Role { node, role } if is_own(node) => format!("becomes {}", self.role(role)?),
            Notice::Role { node, role } => {
                format!("now sees {} as {}", name(node), self.role(role)?)
            }
            Notice::Slots { first, last, to, .. } => {
                let slots = slots_phrase(&SlotSet::from_iter(first.up_to(last)));
                match to {
                    Some(owner) if is_own(owner) => format!("takes {slots}"),
                    Some(owner) => format!("assigns {slots} to {}", name(owner)),
                    None => format!("no longer has an owner for {slots}"),
                }
            }
            Notice::ConfigEpoch { node, epoch } if is_own(node) => {
                format!("takes config epoch {epoch}")
            }
            Notice::ConfigEpoch { node, epoch } => {
                format!("records config epoch {epoch} for {}", name(node))
            }
            Notice::CurrentEpoch(epoch) => format!("raises its current epoch to {epoch}"),

            // Membership. The temporary ID of a handshake means nothing to a reader.
            Notice::HandshakeStarted(_) => "starts a handshake".to_owned(),
            Notice::NodeAdded(id) => format!("adds {} to its table", name(id)),
            Notice::Forgotten(id) if self.names.owners.contains_key(&id) => {
                format!("removes {} from its table", name(id))
            }
            Notice::AddressLost { peer, .. } => {
                format!("flags {} as noaddr, because another ID has its address", name(peer))
            }
            _ => return None,
        })
    }

    /// Describes a new failure report, unless it completes the quorum, which has its own sentence.
    fn new_report(&self, about: NodeIx) -> Option<String> {
        let is_marked =
            |notice: &Notice| matches!(*notice, Notice::Fail { peer: it, .. } if it == about);
        if self.notices.iter().any(is_marked) {
            return None;
        }

        let name = self.names.of(about);
        if self.view.marks_failed(about) {
            return Some(format!(
                "stores a report about {name}, which it has marked as FAIL already"
            ));
        }
        let quorum = Quorum::of(self.view, self.defects);
        let reports = progress(quorum.reporters(self.view, about).len(), quorum.needed, "report");
        let caveat =
            if self.view.suspects(about) { "" } else { ", but has not timed out on it itself" };
        Some(format!("now has {reports} about {name}{caveat}"))
    }

    fn role(&self, role: NodeRole) -> Option<String> {
        match role {
            NodeRole::Master => Some("a master".to_owned()),
            NodeRole::Replica(Some(master)) => {
                Some(format!("a replica of {}", self.names.of(master)))
            }
            NodeRole::Replica(None) => Some("a replica".to_owned()),
            NodeRole::Unknown => None,
        }
    }
}

/// Returns a phrase such as "1 of 2 reports".
fn progress(count: usize, needed: u32, noun: &str) -> String {
    let needed = needed as usize;
    if count > needed {
        return format!("{} (the quorum is {needed})", plural(count, noun));
    }
    format!("{count} of {}", plural(needed, noun))
}
