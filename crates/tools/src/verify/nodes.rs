//! What a server says of its cluster: the lines of CLUSTER NODES and CLUSTER INFO.

use sim_scenario::condition::Sight;

/// A line of CLUSTER NODES.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NodeLine {
    pub(super) id: String,
    /// `127.0.0.1:7000`, without the bus port and what may stand behind it.
    pub(super) address: String,
    pub(super) flags: Vec<String>,
    pub(super) master: Option<String>,
    pub(super) config_epoch: u64,
    pub(super) is_connected: bool,
    /// The ranges as they are printed, open slots left out.
    pub(super) slots: Vec<String>,
}

impl NodeLine {
    /// Reads the lines of a reply. What is no such line is left out.
    pub(super) fn read(text: &str) -> Vec<NodeLine> {
        text.lines().filter_map(NodeLine::read_one).collect()
    }

    fn read_one(line: &str) -> Option<NodeLine> {
        let words: Vec<&str> = line.split(' ').collect();
        let [id, address, flags, master, _, _, epoch, link, slots @ ..] = &words[..] else {
            return None;
        };
        Some(NodeLine {
            id: Some((*id).to_owned()).filter(|id| id.len() == 40)?,
            address: address.split(['@', ',']).next().unwrap_or_default().to_owned(),
            flags: flags.split(',').map(str::to_owned).collect(),
            master: Some((*master).to_owned()).filter(|master| master != "-"),
            config_epoch: epoch.parse().ok()?,
            is_connected: *link == "connected",
            slots: slots
                .iter()
                .filter(|it| !it.starts_with('['))
                .map(|&it| it.to_owned())
                .collect(),
        })
    }

    pub(super) fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|its| its == flag)
    }

    pub(super) fn is_master(&self) -> bool {
        self.has("master")
    }

    pub(super) fn owns(&self, slot: u16) -> bool {
        self.ranges().any(|(first, last)| (first..=last).contains(&slot))
    }

    /// The ranges of its slots.
    pub(super) fn ranges(&self) -> impl Iterator<Item = (u16, u16)> + '_ {
        self.slots.iter().filter_map(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            Some((first.parse().ok()?, last.parse().ok()?))
        })
    }

    /// Whether the node that has printed the line sees the other one so.
    pub(super) fn looks(&self, sight: Sight) -> bool {
        match sight {
            Sight::Fail => self.has("fail"),
            Sight::Pfail => self.has("fail?"),
            Sight::Handshake => self.has("handshake"),
            Sight::Master => self.is_master(),
            Sight::Replica | Sight::ReplicaOf(_) => self.has("slave"),
            Sight::Connected => self.is_connected,
            Sight::Disconnected => !self.is_connected,
            Sight::Ok => {
                !["fail", "fail?", "handshake", "noaddr"].iter().any(|flag| self.has(flag))
            }
            Sight::Unknown => false,
        }
    }
}

/// The value of a line such as `cluster_state:ok`.
pub(super) fn field<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim_end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_all_versions_are_read() {
        let id = "9f876cbd724438705f7a5ee8bfda9c4d7999aaba";
        let old =
            format!("{id} 127.0.0.1:7000@17000 myself,master - 0 0 1 connected 0-99 [5->-{id}]");
        let new = format!(
            "{id} 127.0.0.1:7000@17000,,tls-port=0,shard-id=1 slave,fail? {id} 5 6 1 disconnected"
        );
        let [old, new] = &NodeLine::read(&format!("{old}\n{new}\n"))[..] else {
            panic!("two lines")
        };
        assert!(old.is_master() && old.owns(99) && !old.owns(100) && old.looks(Sight::Ok));
        assert_eq!((old.address.as_str(), old.slots.len()), ("127.0.0.1:7000", 1));
        assert!(
            new.looks(Sight::Replica) && new.looks(Sight::Pfail) && new.looks(Sight::Disconnected)
        );
        assert_eq!((new.address.as_str(), new.master.as_deref()), ("127.0.0.1:7000", Some(id)));
    }
}
