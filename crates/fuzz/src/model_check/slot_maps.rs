//! Reduces the raw replies to CLUSTER SLOTS and CLUSTER SHARDS to values that no ID affects.
//!
//! Each range or shard is a value of its own, because a whole reply combines every race in the
//! cluster and would rarely occur twice.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::SharedSort;

/// Returns the ports for each range, such as `0-5460`, with the master's first.
pub(super) fn slots(reply: &str) -> BTreeMap<String, String> {
    // Each node is an address, a port and an ID. The other numbers are the ends of ranges.
    let words: Vec<&str> = reply.lines().collect();
    let mut ranges: Vec<Vec<String>> = Vec::new();
    let mut rest = &words[..];
    while let [first, second, tail @ ..] = rest {
        if is_number(first) && is_number(second) {
            ranges.push(vec![format!("{first}-{second}")]);
            rest = tail;
            continue;
        }
        if is_number(first)
            && let Some(range) = ranges.last_mut()
        {
            range.push((*first).to_owned());
        }
        rest = &rest[1..];
    }

    for range in &mut ranges {
        range.get_mut(2..).unwrap_or_default().shared_sort();
    }
    ranges.iter().map(|range| (range[0].clone(), range[1..].join(" "))).collect()
}

/// Returns a line such as `slots 0 5460, 7000 master online` for each shard, by its lowest port.
pub(super) fn shards(reply: &str) -> BTreeMap<String, String> {
    let mut shards: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for shard in reply.split("slots\n").skip(1) {
        let Some((slots, nodes)) = shard.split_once("nodes\n") else { continue };
        let mut parts: Vec<String> = nodes.split("id\n").filter_map(shard_member).collect();
        parts.shared_sort();
        let port =
            parts.first().and_then(|member| member.split(' ').next()).unwrap_or("?").to_owned();
        parts.insert(0, format!("slots {}", slots.trim().replace('\n', " ")));
        shards.entry(port).or_default().insert(parts.join(", "));
    }
    shards.into_iter().map(|(port, lines)| (port, Vec::from_iter(lines).join("\n"))).collect()
}

fn shard_member(fields: &str) -> Option<String> {
    let value = |name| fields.lines().skip_while(|&line| line != name).nth(1);
    Some(format!("{} {} {}", value("port").unwrap_or("?"), value("role")?, value("health")?))
}

fn is_number(word: &str) -> bool {
    word.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_replicas_and_the_ids_are_dropped() {
        let reply = "0 9 ::1 7002 aa  ::1 7001 bb  ::1 7000 cc  10 10 ::1 7003 dd ";
        let ranges = slots(&reply.replace(' ', "\n"));
        assert_eq!([&ranges["0-9"], &ranges["10-10"]], ["7002 7000 7001", "7003"]);

        let reply = "slots 0 9 nodes id aa port 7001 role master replication-offset 5 health fail \
                     id bb port 7000 role replica health online id cc ";
        assert_eq!(
            shards(&reply.replace(' ', "\n"))["7000"],
            "slots 0 9, 7000 replica online, 7001 master fail"
        );
    }
}
