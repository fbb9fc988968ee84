//! A client's cached slot map, built from `CLUSTER SLOTS` and `MOVED` replies.

use std::collections::BTreeMap;

use crate::workload::endpoints::{EndpointNo, EndpointTable};
use sim_core::{Reply, SLOTS, Slot};

/// A mapping from slots to server endpoints.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientSlotMap {
    /// The ranges from the last `CLUSTER SLOTS` reply, in ascending order.
    ranges: Vec<EndpointRange>,
    /// The slots that have been redirected since the last `CLUSTER SLOTS` reply. These take
    /// precedence over `ranges`.
    overrides: BTreeMap<Slot, EndpointNo>,
}

/// A slot range and the endpoint that serves it.
#[derive(Debug, Clone, Copy)]
struct EndpointRange {
    first: Slot,
    last: Slot,
    master: EndpointNo,
}

impl ClientSlotMap {
    #[inline]
    pub(crate) fn get(&self, slot: Slot) -> Option<EndpointNo> {
        if let Some(&endpoint) = self.overrides.get(&slot) {
            return Some(endpoint);
        }
        let range = self.ranges.get(self.ranges.partition_point(|range| range.last < slot))?;
        (range.first <= slot).then_some(range.master)
    }

    pub(crate) fn set(&mut self, slot: Slot, endpoint: EndpointNo) {
        self.overrides.insert(slot, endpoint);
    }

    /// Replaces the map with a `CLUSTER SLOTS` reply. Returns false if the reply is not an array or
    /// has no valid ranges.
    pub(crate) fn update(
        &mut self,
        reply: &Reply,
        endpoints: &mut EndpointTable,
        from: EndpointNo,
    ) -> bool {
        let Reply::Array(ranges) = reply else { return false };
        self.overrides.clear();
        self.ranges.clear();
        self.ranges.extend(ranges.iter().filter_map(|range| read_range(range, endpoints, from)));
        self.ranges.sort_unstable_by_key(|range| range.first);
        !self.ranges.is_empty()
    }

    /// Returns the slot ranges, including unassigned ones. Adjacent ranges with the same endpoint
    /// are merged, and overrides are ignored.
    pub(crate) fn runs(&self) -> Vec<(u16, u16)> {
        let mut runs: Vec<(u16, u16)> = Vec::new();
        let mut next_slot = 0;
        let mut previous_master = None;
        for range in &self.ranges {
            let first = range.first.number();
            let last = range.last.number();
            if next_slot < first {
                // The slots before this range are unassigned.
                runs.push((next_slot, first - 1));
                previous_master = None;
            }

            match runs.last_mut() {
                Some((_, end)) if previous_master == Some(range.master) => *end = last,
                _ => runs.push((first, last)),
            }
            next_slot = last + 1;
            previous_master = Some(range.master);
        }

        if next_slot < SLOTS {
            runs.push((next_slot, SLOTS - 1));
        }
        runs
    }
}

/// Parses one entry of a `CLUSTER SLOTS` reply: `[first, last, [host, port, ...], ...]`.
fn read_range(
    range: &Reply,
    endpoints: &mut EndpointTable,
    from: EndpointNo,
) -> Option<EndpointRange> {
    let Reply::Array(parts) = range else { return None };
    let [Reply::Int(first), Reply::Int(last), Reply::Array(master), ..] = parts.as_slice() else {
        return None;
    };
    let [host, port, ..] = master.as_slice() else { return None };

    let first = u16::try_from(*first).ok().and_then(Slot::new)?;
    let last = u16::try_from(*last).ok().and_then(Slot::new)?;
    if first > last {
        return None;
    }

    let master = endpoints.resolve_reply(host, port, from)?;
    Some(EndpointRange { first, last, master })
}

/// A redirection parsed from an error reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Redirection {
    /// The slot has moved permanently.
    Moved(Slot, EndpointNo),
    /// Only the next command should go to the given endpoint.
    Ask(EndpointNo),
    /// The command should be retried later.
    TryAgain,
}

/// Parses an error reply as a redirection, if it is one.
pub(crate) fn redirection(
    error: &str,
    endpoints: &mut EndpointTable,
    from: EndpointNo,
) -> Option<Redirection> {
    let mut words = error.split(' ');
    let code = words.next()?;
    if code == "TRYAGAIN" {
        return Some(Redirection::TryAgain);
    }
    if code != "MOVED" && code != "ASK" {
        return None;
    }

    // Both errors continue with `<slot> <host>:<port>`.
    let slot = words.next()?.parse().ok().and_then(Slot::new)?;
    let (host, port) = words.next()?.rsplit_once(':')?;
    let to = endpoints.resolve(host, port.parse().ok()?, from)?;
    Some(if code == "MOVED" { Redirection::Moved(slot, to) } else { Redirection::Ask(to) })
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::network::NodeNo;

    const FIRST: EndpointNo = EndpointNo(0);

    fn places() -> EndpointTable {
        let address = |number: u16| SocketAddr::from(([127, 0, 0, 1], 7000 + number));
        EndpointTable::new(&[0, 1, 2].map(address), &[0, 1, 2].map(NodeNo))
    }

    fn range(first: i64, last: i64, port: i64) -> Reply {
        let master = Reply::Array(vec![Reply::bulk("127.0.0.1"), Reply::Int(port)]);
        Reply::Array(vec![Reply::Int(first), Reply::Int(last), master])
    }

    #[test]
    fn cluster_slots_reply_replaces_map() {
        let mut map = ClientSlotMap::default();
        map.set(Slot::new(16_000).unwrap(), EndpointNo(2));
        let reply = Reply::Array(vec![range(0, 99, 7000), range(100, 150, 7001)]);
        assert!(map.update(&reply, &mut places(), FIRST));
        assert_eq!(map.get(Slot::new(100).unwrap()), Some(EndpointNo(1)));
        assert_eq!(map.get(Slot::new(16_000).unwrap()), None);
        assert_eq!(map.runs(), [(0, 99), (100, 150), (151, 16_383)]);
        assert!(!map.update(&Reply::err("no"), &mut places(), FIRST));
        assert_eq!(map.get(Slot::new(100).unwrap()), Some(EndpointNo(1)));
        assert!(!map.update(&Reply::Array(vec![range(0, 20_000, 7000)]), &mut places(), FIRST));
    }

    #[test]
    fn override_lasts_until_next_refresh() {
        let mut map = ClientSlotMap::default();
        let reply = Reply::Array(vec![range(100, 150, 7001), range(0, 99, 7000)]);
        assert!(map.update(&reply, &mut places(), FIRST));
        let slot = |number| Slot::new(number).unwrap();
        map.set(slot(120), EndpointNo(2));
        let nodes = [99, 100, 119, 120, 121, 151].map(|number| map.get(slot(number)));
        let [zero, one, two] = [0, 1, 2].map(|endpoint| Some(EndpointNo(endpoint)));
        assert_eq!(nodes, [zero, one, one, two, one, None]);
        assert!(map.update(&reply, &mut places(), FIRST));
        assert_eq!(map.get(slot(120)), one);
        let reply = [(5, 9, 7000), (10, 20, 7000), (21, 22, 7001), (30, 16_383, 7001)];
        let reply = reply.map(|(first, last, port)| range(first, last, port));
        assert!(map.update(&Reply::Array(reply.into()), &mut places(), FIRST));
        assert_eq!(map.runs(), [(0, 4), (5, 20), (21, 22), (23, 29), (30, 16_383)]);
    }

    #[test]
    fn parses_redirections() {
        let read = |error| redirection(error, &mut places(), FIRST);
        let slot = Slot::new(5).unwrap();
        assert_eq!(read("MOVED 5 127.0.0.1:7001"), Some(Redirection::Moved(slot, EndpointNo(1))));
        assert_eq!(read("ASK 5 127.0.0.1:7002"), Some(Redirection::Ask(EndpointNo(2))));
        assert_eq!(read("TRYAGAIN Multiple keys"), Some(Redirection::TryAgain));
        assert_eq!(
            read("MOVED 5 :7001"),
            Some(Redirection::Moved(slot, EndpointNo(1))),
            "an empty host should mean the replying host"
        );
        assert_eq!(
            read("MOVED 5 10.0.0.9:9999"),
            Some(Redirection::Moved(slot, EndpointNo(3))),
            "an unknown address should get a new index"
        );
        assert_eq!(read("CLUSTERDOWN The cluster is down"), None);
    }
}
