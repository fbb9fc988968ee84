//! Tests `sim serve --real`, which adds a real server to a simulated cluster.

use crate::support::real::{Binaries, Servers, wait_for};
use crate::support::served::{Client, Served, serve};
use sim_core::Reply;

/// Returns the name of the simulated version that matches the real server.
fn version_of(servers: &Servers) -> String {
    let info = servers.call(0, "INFO server");
    let lines = info.text().unwrap_or_default().lines();
    let fields: Vec<(&str, &str)> = lines.filter_map(|line| line.split_once(':')).collect();
    let field = |name| fields.iter().find(|(field, _)| *field == name).map(|(_, value)| *value);
    let (product, version) = match field("valkey_version") {
        Some(version) => ("valkey", version),
        None => ("redis", field("redis_version").unwrap()),
    };
    let release: Vec<&str> = version.split('.').take(2).collect();
    match (product, release.join(".").as_str()) {
        ("redis", "6.2") => "6.2.3".to_owned(),
        (product, release) => format!("{product}-{release}"),
    }
}

fn wait_until(served: &mut Served, until: &str) {
    let reply = served.sim(&format!("wait until {until} within 30s"));
    std::assert_matches!(&reply, Reply::Status(text) if text.starts_with("OK"), "{until}: {reply:?}");
}

/// Returns the ID, address, flags, master and slots of each node in a listing, sorted.
fn topology(listing: &Reply) -> Vec<String> {
    let line = |line: &str| {
        let columns: Vec<&str> = line.split(' ').collect();
        let flags = columns[2].trim_start_matches("myself,");
        let address = columns[1].split(',').next().unwrap();
        format!("{} {address} {flags} {} {:?}", columns[0], columns[3], &columns[8..])
    };
    let mut lines: Vec<String> = listing.text().unwrap().lines().map(line).collect();
    lines.sort_unstable();
    lines
}

#[test]
#[ignore = "wall clock"]
fn real_master_joins_votes_and_is_detected_as_failed() {
    let binaries = Binaries::find();
    let mut servers = Servers::start(&binaries, 1);
    let (real, address) = (servers.port(0), servers.address(0));
    let version = version_of(&servers);
    let timeout = "config.cluster-node-timeout=3000";
    let mut served = serve(&["--real", &address, "--as", &version, "--set", timeout]);
    let first = served.port;
    let [victim, replica] = [first + 2, first + 5];

    let mut client = Client::connect(first);
    assert_eq!(client.call(&["CLUSTER", "MEET", "127.0.0.1", &real.to_string()]), Reply::ok());
    let mut agree = |count: usize| {
        wait_for("matching listings", || {
            let mine = topology(&client.call(&["CLUSTER", "NODES"]));
            (mine.len() == count && mine == topology(&servers.call(0, "CLUSTER NODES")))
                .then_some(())
        });
    };
    agree(7);
    wait_for("a healthy cluster", || {
        (servers.cluster_info(0, "cluster_state") == "ok").then_some(())
    });
    // Migrate a slot and its key to the real server.
    let virtual_address = format!("127.0.0.1:{first}");
    let mut owner = Client::connect(first);
    assert_eq!(
        owner.call(&["SET", "{06S}key", "apples"]),
        Reply::ok(),
        "the first node should own slot 0"
    );
    let id = servers.id(0);
    let mine = owner.call(&["CLUSTER", "MYID"]).text().unwrap().to_owned();
    servers.call_ok(0, &format!("CLUSTER SETSLOT 0 IMPORTING {mine}"));
    assert_eq!(owner.call(&["CLUSTER", "SETSLOT", "0", "MIGRATING", &id]), Reply::ok());
    let migrate = ["MIGRATE", "127.0.0.1", &real.to_string(), "{06S}key", "0", "5000"];
    assert_eq!(owner.call(&migrate), Reply::ok());
    servers.call_ok(0, &format!("CLUSTER SETSLOT 0 NODE {id}"));
    assert_eq!(owner.call(&["CLUSTER", "SETSLOT", "0", "NODE", &id]), Reply::ok());
    agree(7);
    assert_eq!(servers.call(0, "GET {06S}key"), Reply::bulk("apples"));
    // The real and the simulated node redirect clients to each other.
    let moved = owner.call(&["GET", "{06S}key"]);
    assert_eq!(moved.error(), Some(format!("MOVED 0 {address}").as_str()));
    let moved = servers.call(0, "GET b");
    assert_eq!(moved.error(), Some(format!("MOVED 3300 {virtual_address}").as_str()));

    // Only two simulated masters survive out of four masters in total, so the election needs the
    // real master's vote.
    assert_eq!(served.sim(&format!("kill {victim}")), Reply::ok());
    wait_until(&mut served, &format!("{replica} sees {replica} master"));
    agree(7);
    // Partitions apply to the real server too.
    assert_eq!(served.sim(&format!("partition {real} | rest for 10s")), Reply::ok());
    wait_until(&mut served, &format!("{first} sees {real} fail"));
    wait_for("the isolated server to report cluster_state:fail", || {
        (servers.cluster_info(0, "cluster_state") == "fail").then_some(())
    });
    wait_until(&mut served, &format!("not {first} sees {real} fail"));
    wait_until(&mut served, &format!("{first} sees {real} connected"));

    servers.kill(0);
    wait_until(&mut served, &format!("{first} sees {real} fail"));
}
