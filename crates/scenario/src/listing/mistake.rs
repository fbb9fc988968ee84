//! What can be wrong with a listing.

use crate::listing::Place;
use sim_store::id::NodeId;
use sim_store::slot::SlotSet;

/// Something is wrong with a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mistake {
    /// What.
    pub problem: Problem,
    /// Where.
    pub place: Place,
    /// Another place that matters, and what is there.
    pub see: Option<(Place, &'static str)>,
}

/// What is wrong.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// There is nothing in it.
    #[error("this file is empty")]
    Empty,
    /// The server has not answered what it was asked: why, and what helps.
    #[error("there is no node in this text: {0}")]
    Refused(&'static str, &'static str),
    /// There is no node in it.
    #[error("there is no node in this text")]
    NoNodes,
    /// It is what another command prints.
    #[error("this is what {0} prints")]
    OtherCommand(&'static str),
    /// A line among nodes is none.
    #[error("this line is no node")]
    NoNode,
    /// An entry ends too early.
    #[error("this node is cut off")]
    CutOff(&'static str),
    /// Lines were left out.
    #[error("the listing is not whole")]
    Gap,
    /// `console.log` of Node.js has left out what stands too deep.
    #[error("`console.log` has left nodes out here")]
    Folded,
    /// Something is no node id.
    #[error("this is no node id")]
    NoId,
    /// A shortened id can be that of several nodes.
    #[error("several nodes have an id that begins so")]
    SeveralIds,
    /// Something in the output of CLUSTER SHARDS is no part of it.
    #[error("this is no part of what CLUSTER SHARDS prints")]
    NoShard,
    /// Something is no address.
    #[error("this is no address of a node")]
    NoAddress,
    /// Something is no list of flags.
    #[error("these are no flags of a node")]
    NoFlags,
    /// Something is no number.
    #[error("this is no number")]
    NoNumber,
    /// Something is no state of a link.
    #[error("this is no state of a link")]
    NoLinkState,
    /// Something is no range of slots.
    #[error("these are no slots")]
    NoSlots,
    /// A replica's master is not listed.
    #[error("the listing is cut off: the master of this replica is not in it")]
    NoMaster,
    /// Some slots have no owner.
    #[error("no node has slots {0} to {1}")]
    Uncovered(u16, u16),
    /// It is not known where a node is.
    #[error("this node does not know its own address")]
    Homeless,
    /// The node that was asked does not know any more where another one is, which has these slots.
    #[error("the node that was asked has lost the address of {id}{slots}", id = short(.0), slots = unserved(.1))]
    LostAddress(NodeId, Box<SlotSet>),
    /// Two nodes are at one address.
    #[error("two nodes have this address")]
    SameAddress,
    /// The text lists two clusters.
    #[error("these are two different clusters")]
    TwoClusters,
}

/// The beginning of an id, as redis-cli shortens it.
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
        false => format!(": slots {} are not served there", runs.join(", ")),
    }
}

impl Problem {
    /// What was expected, to stand under the place.
    #[must_use]
    pub fn expected(&self) -> String {
        let text = match self {
            Problem::CutOff(missing) => return format!("expected {missing}"),
            Problem::Empty | Problem::NoNodes | Problem::OtherCommand(_) | Problem::Refused(..) => {
                "expected the output of CLUSTER NODES"
            }
            Problem::SeveralIds => "expected more of its digits",
            Problem::NoShard => "expected `slots`, `nodes`, `id`, `port`, …",
            Problem::NoNode => "expected an id, an address, flags, a master, …",
            Problem::Gap => "something was left out here",
            Problem::Folded => "expected the nodes themselves",
            Problem::NoId => "expected 40 hexadecimal digits",
            Problem::NoAddress => "expected an address and a port, such as `10.0.0.1:6379`",
            Problem::NoFlags => "expected `master`, `slave`, `myself`, `fail`, …",
            Problem::NoNumber => "expected a whole number",
            Problem::NoLinkState => "expected `connected` or `disconnected`",
            Problem::NoSlots => "expected slots such as `0-5460`, none above 16383",
            Problem::NoMaster => "no line begins with this id",
            Problem::Uncovered(..) => "the listing ends here",
            Problem::Homeless => "expected an address before the port",
            Problem::LostAddress(..) => "expected its address and port",
            Problem::SameAddress => "again here",
            Problem::TwoClusters => {
                "another node has these slots, in the same listing or none in common"
            }
        };
        text.to_owned()
    }

    /// What to do about it.
    #[must_use]
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Problem::Empty | Problem::NoNodes | Problem::OtherCommand(_) => Some(
                "`redis-cli -h ADDRESS -p PORT cluster nodes` prints it; CLUSTER SHARDS, CLUSTER SLOTS and \
                 `redis-cli --cluster check` will do, too",
            ),
            Problem::Refused(_, hint) => Some(hint),
            Problem::Folded => Some("`console.log(JSON.stringify(reply))` prints all of it"),
            Problem::LostAddress(..) => {
                Some("write it there, or add the listing of another node, which knows it")
            }
            Problem::NoNode => Some("delete it if it is no part of the listing"),
            Problem::CutOff(_) | Problem::Gap | Problem::NoMaster => Some("copy all of its lines"),
            Problem::Uncovered(..) => {
                Some("copy all of its lines; if these are all, the cluster is down already")
            }
            Problem::Homeless => {
                Some("write it there, or take the listing of another node, which knows it")
            }
            Problem::TwoClusters => Some("keep the nodes of one of them"),
            _ => None,
        }
    }
}
