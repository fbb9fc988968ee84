//! Errors in a listing.

use crate::listing::TextRange;
use sim_core::{NodeId, SlotSet};

/// An error in a listing, with its location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListingError {
    pub problem: ListingErrorKind,
    pub span: TextRange,
    /// A related location and its label.
    pub(crate) related: Option<(TextRange, &'static str)>,
}

/// The kind of error in a listing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ListingErrorKind {
    #[error("the file is empty")]
    Empty,
    /// The text is an error reply. The fields are an explanation and a hint.
    #[error("no nodes found: {0}")]
    ErrorReply(&'static str, &'static str),
    #[error("no nodes found in the listing")]
    NoNodes,
    /// The text is the output of a different command.
    #[error("no nodes found: this looks like output from {0}")]
    OtherCommand(&'static str),
    #[error("unrecognised line in the listing")]
    NoNode,
    #[error("truncated node entry")]
    Truncated(&'static str),
    #[error("incomplete listing")]
    OmittedLines,
    #[error("the listing was filtered, so nodes may be missing")]
    Filtered,
    /// Node.js's `console.log` abbreviated deeply nested values to `[Array]` or `[Object]`.
    #[error("`console.log` omitted some nodes")]
    Abbreviated,
    #[error("invalid node ID")]
    NoId,
    #[error("ambiguous abbreviated node ID")]
    SeveralIds,
    #[error("unexpected value in CLUSTER SHARDS output")]
    NoShard,
    #[error("invalid node address")]
    NoAddress,
    #[error("invalid node flags")]
    NoFlags,
    #[error("invalid number")]
    NoNumber,
    #[error("invalid link state")]
    NoLinkState,
    #[error("invalid slot range")]
    NoSlots,
    #[error("incomplete listing: the master of this replica is missing")]
    NoMaster,
    #[error("slots {0} to {1} have no owner")]
    Uncovered(u16, u16),
    #[error("this node does not know its own address")]
    NoHost,
    /// The queried node has no address for another node. The fields are the other node's ID and
    /// slots.
    #[error("the queried node has no address for {id}{slots}", id = short_id(.0), slots = describe_unserved_slots(.1))]
    LostAddress(NodeId, Box<SlotSet>),
    #[error("two nodes have the same address")]
    SameAddress,
    #[error("the listing seems to mix two different clusters")]
    MultipleClusters,
    #[error("the pod table matches no node in the listing")]
    NoPod,
    #[error("kubectl's JSON and YAML output is not supported")]
    Manifest,
}

/// Abbreviates an ID as redis-cli does.
fn short_id(id: &NodeId) -> String {
    format!("{}...", &id.to_string()[..8])
}

fn describe_unserved_slots(slots: &SlotSet) -> String {
    if slots.is_empty() {
        return String::new();
    }

    let mut ranges = Vec::new();
    for (first, last) in slots.runs() {
        if first == last {
            ranges.push(first.number().to_string());
        } else {
            ranges.push(format!("{}-{}", first.number(), last.number()));
        }
    }
    format!(", so it cannot route slots {}", ranges.join(", "))
}

impl ListingErrorKind {
    /// Returns the label for the underlined text.
    #[must_use]
    pub(crate) fn expected(&self) -> String {
        let text = match self {
            ListingErrorKind::Truncated(missing) => return format!("expected {missing}"),
            ListingErrorKind::Empty
            | ListingErrorKind::NoNodes
            | ListingErrorKind::OtherCommand(_)
            | ListingErrorKind::ErrorReply(..) => "expected the output of CLUSTER NODES",
            ListingErrorKind::SeveralIds => "matches more than one node",
            ListingErrorKind::NoShard => "expected `slots`, `nodes`, `id`, `port`, …",
            ListingErrorKind::NoNode => "expected a node entry: ID, address, flags, master, …",
            ListingErrorKind::OmittedLines => "lines were omitted here",
            ListingErrorKind::Filtered => "run this command without the filter",
            ListingErrorKind::Abbreviated => "expected node entries",
            ListingErrorKind::NoId => "expected 40 hexadecimal digits",
            ListingErrorKind::NoAddress => {
                "expected an address and a port, such as `10.0.0.1:6379`"
            }
            ListingErrorKind::NoFlags => "expected `master`, `slave`, `myself`, `fail`, …",
            ListingErrorKind::NoNumber => "expected an integer",
            ListingErrorKind::NoLinkState => "expected `connected` or `disconnected`",
            ListingErrorKind::NoSlots => "expected slots from 0 to 16383, such as `0-5460`",
            ListingErrorKind::NoMaster => "the master's ID is not listed",
            ListingErrorKind::Uncovered(..) => "the listing ends here",
            ListingErrorKind::NoHost => "expected an address before the port",
            ListingErrorKind::LostAddress(..) => "expected an address and a port",
            ListingErrorKind::SameAddress => "used again here",
            ListingErrorKind::MultipleClusters => "these slots are also owned by another node",
            ListingErrorKind::NoPod => "no pod has the address or the name of a listed node",
            ListingErrorKind::Manifest => "expected a table",
        };
        text.to_owned()
    }

    /// Returns a suggestion for how to fix the error.
    #[must_use]
    pub(crate) fn hint(&self) -> Option<&'static str> {
        match self {
            ListingErrorKind::Empty
            | ListingErrorKind::NoNodes
            | ListingErrorKind::OtherCommand(_) => Some(
                "use the output of `redis-cli -h ADDRESS -p PORT cluster nodes`; CLUSTER \
                    SHARDS, CLUSTER SLOTS and `redis-cli --cluster check` also work",
            ),
            ListingErrorKind::ErrorReply(_, hint) => Some(hint),
            ListingErrorKind::Abbreviated => {
                Some("print the reply with `console.log(JSON.stringify(reply))`")
            }
            ListingErrorKind::LostAddress(..) => {
                Some("fill in the address, or add the listing of a node that knows it")
            }
            ListingErrorKind::NoNode => Some("delete the line if it is not part of the listing"),
            ListingErrorKind::Truncated(_)
            | ListingErrorKind::OmittedLines
            | ListingErrorKind::Filtered
            | ListingErrorKind::NoMaster => Some("copy the complete output"),
            ListingErrorKind::Uncovered(..) => {
                Some("copy the complete output; if it is complete, these slots are not served")
            }
            ListingErrorKind::NoHost => {
                Some("fill in the address, or use the listing of another node")
            }
            ListingErrorKind::SameAddress => Some(
                "each node needs its own address; check NAT, `cluster-announce-ip` and \
                    `cluster-announce-port`, or delete the entry of a node that was replaced",
            ),
            ListingErrorKind::MultipleClusters => Some("remove the nodes of one of the clusters"),
            ListingErrorKind::NoPod => Some(
                "check that the table is of the same cluster and namespace; if the pods have new \
                    addresses, include each `kubectl exec POD -- redis-cli cluster nodes` line",
            ),
            ListingErrorKind::Manifest => Some(
                "use `kubectl get pods -o wide` and `kubectl get nodes -L topology.kubernetes.io/zone`",
            ),
            _ => None,
        }
    }
}
