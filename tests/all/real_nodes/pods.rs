//! Pod steps have the same outcome on real servers as in the model.

use crate::real_nodes::run::{scenario, with_fake_server, with_real_servers};
use crate::real_nodes::{model_of, servers};
use crate::support::size::extended;

const TABLES: &str = "[config]\ncluster-node-timeout = 3000\nappendonly = 'yes'\n\
                      [cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n";

/// Each script asserts its outcome. The key `hello` belongs to 7000.
const SCRIPTS: [&[&str]; 8] = [
    &["delete pod 7000 prestop failover-nowait for 1s", "expect on 7003 get hello = world"],
    &["kill 7004", "drain 7001 one-at-a-time --timeout=1s", "delete pod 7004 for 1s"],
    &[
        "delete pod 7000 for 1s readiness cluster-ok probe-period 1s",
        "expect 7003 info role = slave",
        "wait until 7003 info master_link_status = up within 20s",
        "expect on 7000 get hello = world",
    ],
    &[
        "delete pod 7000 for 10s readiness synced probe-period 1s",
        "expect 7000 info role = slave",
        "expect on 7003 get hello = world",
    ],
    &[
        "rolling restart prestop failover readiness synced probe-period 1s for 1s",
        "wait until cluster ok within 5s",
        "expect 7003 info role = slave",
        "expect on 7000 get hello = world",
    ],
    &[
        "rolling restart without volume readiness cluster-ok for 1s",
        "expect output contains 'stalled with 5 pods left'",
        "expect on 7003 get hello = world",
    ],
    &["delete pod all for 2s", "wait 15s", "expect 7000 state fail", "expect 7001 state fail"],
    &[
        "pause 7004",
        "drain 7000 7004 grace 4s for 2s same address",
        "expect output contains 'pod 7004 has exceeded its grace period'",
        "wait until cluster ok within 20s",
    ],
];

/// Returns the pod events of a transcript, without their times, sorted.
fn pod_events(transcript: &str) -> Vec<&str> {
    let mut events: Vec<&str> = transcript.lines().filter_map(|it| it.get(14..)).collect();
    events.retain(|event| event.starts_with(" pod "));
    events.sort_unstable();
    events
}

#[test]
#[ignore = "real servers"]
fn pod_steps_end_as_in_the_model() {
    let (project, links) = with_real_servers("");
    for (turn, (link, server)) in links.iter().zip(servers()).enumerate() {
        let version = model_of(&server);
        // In a plain run the servers take turns, so each script runs once.
        for script in SCRIPTS.into_iter().skip(extended(turn, 0)).step_by(extended(links.len(), 1))
        {
            let steps = [&["send on 7000 set hello world", "wait 2s"], script].concat();
            project.write("a.toml", &scenario(TABLES, &steps));
            let real = project.sim(&format!("run a.toml --server {link}"));
            let model = project.sim(&format!("run a.toml --as {version}"));
            let events = pod_events(&model.assert(0, &["is deleted"]).stdout);
            assert_eq!(pod_events(&real.assert(0, &[]).stdout), events, "{version} {script:?}");
        }
    }
}

#[test]
fn a_loading_time_is_refused_on_real_servers() {
    let project = with_fake_server(&scenario(TABLES, &["delete pod 7000 loading 1m"]));
    project.sim("run a.toml --server ./fake").assert(2, &["`loading` is not supported"]);
}

/// Each case has the pods' options, a fault, and the number of servers that a probe stops. The keys of
/// 7000 take 45 s to load.
const PROBES: [(&str, &str, usize); 7] = [
    ("liveness pong", DELETE, 3),
    ("liveness pong liveness-failures 10", DELETE, 0),
    ("liveness pong startup pong startup-failures 10", DELETE, 0),
    ("liveness answers", DELETE, 0),
    ("liveness tcp", DELETE, 0),
    ("liveness answers", "pause 7004 for 70s", 1),
    ("liveness answers", "pause 7004 for 15s", 0),
];
const DELETE: &str = "delete pod 7000 for 1s";

#[test]
#[ignore = "real servers"]
fn probes_stop_the_same_servers_as_in_the_model() {
    let (project, links) = with_real_servers("");
    for (turn, (link, server)) in links.iter().zip(servers()).enumerate() {
        let version = model_of(&server);
        for (options, fault, stops) in
            PROBES.into_iter().skip(extended(turn, 0)).step_by(extended(links.len(), 1))
        {
            // A loading server replies after every 2 MB, here 1.5 s. Without a failover, no
            // resync follows the load.
            let tables = format!(
                "[config]\ncluster-node-timeout = 3000\ncluster-replica-no-failover = true\n\
                 key-load-delay = 1500000\nrdbcompression = false\n\
                 [cluster]\nmasters = 3\nreplicas-per-master = 1\nformed = true\n\
                 pods = 'readiness ping liveness-timeout 5s {options}'\n"
            );
            let fill = (0..30).map(|key| format!("on 7000 setrange {{hello}}{key} 2200000 x"));
            let fill = Vec::from_iter(fill);
            let mut steps = Vec::from_iter(fill.iter().map(String::as_str));
            steps.extend(["on 7000 save", fault]);
            if fault != DELETE {
                steps.push("wait 75s");
            }
            project.write("a.toml", &scenario(&tables, &steps));

            let real = project.sim(&format!("run a.toml --server {link}"));
            let model = project.sim(&format!("run a.toml --as {version}"));
            let events = pod_events(&model.assert(0, &[]).stdout);
            let stopped = events.iter().filter(|event| event.contains("is stopped")).count();
            assert_eq!(stopped, stops, "{version} {options}: {events:?}");
            assert_eq!(pod_events(&real.assert(0, &[]).stdout), events, "{version} {options}");
        }
    }
}
