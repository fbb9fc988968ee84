//! Parses the output of CLUSTER NODES line by line, exactly as a live server returns it. Nothing is
//! merged, inferred or omitted.

use std::net::IpAddr;

use crate::listing::entry;
use crate::listing::host::ListedHost;
use crate::listing::ids::{self, ListedIds};
use crate::listing::lines::TextLine;
use sim_core::{NodeId, SlotSet};
use sim_node::Flags;

/// A line of CLUSTER NODES.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeLine {
    pub id: NodeId,
    /// The IP address, if it is known.
    pub ip: Option<IpAddr>,
    /// The client port, or 0 if unknown.
    pub port: u16,
    pub flags: Flags,
    pub master: Option<NodeId>,
    pub config_epoch: u64,
    /// Whether the bus link to the node is connected.
    pub is_connected: bool,
    pub slots: SlotSet,
}

impl NodeLine {
    /// Parses one line of CLUSTER NODES. Returns `None` if it is not a node entry.
    #[must_use]
    pub fn parse(text: &str) -> Option<NodeLine> {
        const FLAGS_COLUMN: usize = 2;
        const LINK_COLUMN: usize = 7;

        let words = TextLine { text, at: 0 }.words();
        let id = ids::parse_full(words.first()?.text)?;
        let entry = entry::read(&words, &ListedIds::default()).ok()?;

        let ip = match entry.host {
            Some(ListedHost::Ip(ip)) => Some(ip),
            _ => None,
        };
        let flags = Flags::NAMES
            .iter()
            .filter(|(_, name)| words[FLAGS_COLUMN].text.split(',').any(|flag| flag == *name))
            .fold(Flags::NONE, |flags, (flag, _)| flags | *flag);

        Some(NodeLine {
            id,
            ip,
            port: entry.port,
            flags,
            master: entry.master,
            config_epoch: entry.config_epoch,
            is_connected: words[LINK_COLUMN].text == "connected",
            slots: entry.slots,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_all_versions_are_read() {
        let id = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba";
        let parse = |rest: String| NodeLine::parse(&format!("{id} {rest}")).unwrap();
        let old = parse(format!(
            "127.0.0.1:7000@17000 myself,master - 0 0 1 connected 0-99 [500->-{id}]"
        ));
        assert_eq!((old.port, old.flags), (7000, Flags::MYSELF | Flags::MASTER));
        assert_eq!((old.slots.len(), old.is_connected), (100, true));
        let new = parse(format!(
            "127.0.0.1:7000@17000,,tls-port=0,shard-id=1 slave,fail? {id} 5 6 1 disconnected"
        ));
        assert_eq!((new.port, new.flags), (7000, Flags::REPLICA | Flags::PFAIL));
        assert_eq!((new.master, new.is_connected), (id.parse().ok(), false));
        assert_eq!(parse(":0@0 noaddr - 0 0 0 disconnected".to_owned()).flags, Flags::NOADDR);
        assert_eq!(NodeLine::parse("vars currentEpoch 0 lastVoteEpoch 0"), None);
    }
}
