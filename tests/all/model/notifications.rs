//! Keyspace notifications across the nodes of a cluster.
//!
//! The `replies` and `random_commands` modules compare the events of a single node with real ones.
#![cfg(unix)]

use sim_core::Reply;

use crate::support::served::{Client, Served, serve};

/// Subscribes to every key event of the node at this offset from the first port.
fn subscribe(served: &Served, node: u16) -> Client {
    let mut client = Client::connect(served.port + node);
    assert_eq!(client.call(&["CONFIG", "SET", "notify-keyspace-events", "EA"]), Reply::ok());
    client.call(&["PSUBSCRIBE", "__keyevent@0__:*"]);
    client
}

/// Returns the events that have arrived, as `event key`.
fn events(subscriber: &mut Client) -> Vec<String> {
    subscriber.send(&["PING"]);
    let event = || match subscriber.receive() {
        Reply::Array(parts) if parts.len() == 4 => {
            let event = parts[2].text()?.strip_prefix("__keyevent@0__:")?;
            Some(format!("{event} {}", parts[3].text()?))
        }
        _ => None,
    };
    std::iter::from_fn(event).collect()
}

#[test]
fn a_replica_reports_an_expiry_as_del_and_other_shards_report_nothing() {
    let mut served = serve(&["--as", "redis-8.10"]);
    let mut subscribers = [0, 1, 2, 3, 4, 5].map(|node| subscribe(&served, node));
    assert_eq!(Client::connect(served.port).call(&["SET", "b", "1", "PX", "100"]), Reply::ok());
    served.sim("wait 1s");
    let mut seen = subscribers.each_mut().map(events);
    assert_eq!(seen[0], ["set b", "expire b", "expired b"]);
    seen[3..].sort();
    assert_eq!(seen[5], ["set b", "expire b", "del b"]);
    assert_eq!(seen[1..5].concat(), [""; 0]);
}

#[test]
fn migrate_deletes_at_the_source_and_restores_at_the_target() {
    let served = serve(&["--as", "valkey-9.1"]);
    let [mut source, mut target] = [0, 1].map(|node| Client::connect(served.port + node));
    source.call(&["SET", "b", "1"]);
    let ids = [&mut source, &mut target].map(|node| node.call(&["CLUSTER", "MYID"]));
    target.call(&["CLUSTER", "SETSLOT", "3300", "IMPORTING", ids[0].text().unwrap()]);
    source.call(&["CLUSTER", "SETSLOT", "3300", "MIGRATING", ids[1].text().unwrap()]);
    let mut subscribers = [0, 1].map(|node| subscribe(&served, node));
    let port = (served.port + 1).to_string();
    assert_eq!(source.call(&["MIGRATE", "127.0.0.1", &port, "b", "0", "5000"]), Reply::ok());
    assert_eq!(subscribers.each_mut().map(events), [["del b"], ["restore b"]]);
}
