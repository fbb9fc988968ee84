//! Errors in a listing.

use crate::listing::Place;
use sim_store::id::NodeId;
use sim_store::slot::SlotSet;

/// An error in a listing, with its location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mistake {
    pub problem: Problem,
    pub place: Place,
    /// A related location and its label.
    pub see: Option<(Place, &'static str)>,
}

/// The kind of error in a listing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("the file is empty")]
    Empty,
    /// The text is an error reply. Holds an explanation and a hint.
    #[error("no nodes found: {0}")]
    Refused(&'static str, &'static str),
    #[error("no nodes found in the listing")]
    NoNodes,
    /// The text is the output of a different command.
    #[error("no nodes found: this is output from {0}")]
    OtherCommand(&'static str),
    #[error("unrecognised line in the listing")]
    NoNode,
    #[error("truncated node entry")]
    CutOff(&'static str),
    #[error("incomplete listing")]
    Gap,
    /// Node.js's `console.log` abbreviated deeply nested values to `[Array]` or `[Object]`.
    #[error("`console.log` omitted some nodes")]
    Folded,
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
    Homeless,
    /// The queried node has no address for this node, which owns these slots.
    #[error("the queried node has no address for {id}{slots}", id = short(.0), slots = unserved(.1))]
    LostAddress(NodeId, Box<SlotSet>),
    #[error("two nodes have the same address")]
    SameAddress,
    #[error("the listing mixes two different clusters")]
    TwoClusters,
}

/// Abbreviates an ID as redis-cli does.
fn short(id: &NodeId) -> String {
    format!("{}...", &id.to_string()[..8])
}

fn unserved(slots: &SlotSet) -> String {
    let run = |(first, last): (sim_store::slot::Slot, sim_store::slot::Slot)| match first == last {
        true => first.number().to_string(),
        false => format!("{}-{}", first.number(), last.number()),
    };
    let runs: Vec<String> = slots.runs().map(run).collect();
    match runs.is_empty() {
        true => String::new(),
        false => format!(", so it cannot route slots {}", runs.join(", ")),
    }
}

impl Problem {
    /// Returns the label for the underlined text.
    #[must_use]
    pub fn expected(&self) -> String {
        let text = match self {
            Problem::CutOff(missing) => return format!("expected {missing}"),
            Problem::Empty | Problem::NoNodes | Problem::OtherCommand(_) | Problem::Refused(..) => {
                "expected the output of CLUSTER NODES"
            }
            Problem::SeveralIds => "matches more than one node",
            Problem::NoShard => "expected `slots`, `nodes`, `id`, `port`, …",
            Problem::NoNode => "expected a node entry: ID, address, flags, master, …",
            Problem::Gap => "lines were omitted here",
            Problem::Folded => "expected node entries",
            Problem::NoId => "expected 40 hexadecimal digits",
            Problem::NoAddress => "expected an address and a port, such as `10.0.0.1:6379`",
            Problem::NoFlags => "expected `master`, `slave`, `myself`, `fail`, …",
            Problem::NoNumber => "expected an integer",
            Problem::NoLinkState => "expected `connected` or `disconnected`",
            Problem::NoSlots => "expected slots from 0 to 16383, such as `0-5460`",
            Problem::NoMaster => "the master's ID is not listed",
            Problem::Uncovered(..) => "the listing ends here",
            Problem::Homeless => "expected an address before the port",
            Problem::LostAddress(..) => "expected an address and a port",
            Problem::SameAddress => "used again here",
            Problem::TwoClusters => {
                "these slots are also owned by another node"
            }
        };
        text.to_owned()
    }

    /// Returns a suggestion for how to fix the error.
    #[must_use]
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Problem::Empty | Problem::NoNodes | Problem::OtherCommand(_) => Some(
                "use the output of `redis-cli -h ADDRESS -p PORT cluster nodes`; CLUSTER \
                    SHARDS, CLUSTER SLOTS and `redis-cli --cluster check` also work",
            ),
            Problem::Refused(_, hint) => Some(hint),
            Problem::Folded => Some("print the reply with `console.log(JSON.stringify(reply))`"),
            Problem::LostAddress(..) => {
                Some("fill in the address, or add the listing of a node that knows it")
            }
            Problem::NoNode => Some("delete the line if it is not part of the listing"),
            Problem::CutOff(_) | Problem::Gap | Problem::NoMaster => Some("copy the complete output"),
            Problem::Uncovered(..) => {
                Some("copy the complete output; if it is complete, the cluster is already down")
            }
            Problem::Homeless => {
                Some("fill in the address, or use the listing of another node")
            }
            Problem::TwoClusters => Some("remove the nodes of one of the clusters"),
            _ => None,
        }
    }
}
