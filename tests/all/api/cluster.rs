//! Drives a `Cluster` as a user's test would.

use redis_cluster_sim::faults::{Delay, Interception, MessageMatch};
use redis_cluster_sim::{
    Cluster, ClusterBuilder, ClusterError, ErrorKind, Fault, NodeNo, Reply, Result, Seed, Site,
    Span, View, Workload,
};

const MINUTE: Span = Span::secs(60);

fn builder() -> ClusterBuilder {
    Cluster::build(Seed(7)).node_timeout(Span::secs(1))
}

#[test]
fn killed_master_goes_through_pfail_fail_and_failover() -> Result {
    let mut cluster = builder().replicas(1).node_timeout(Span::secs(2)).start()?;
    let master = cluster.at(7000)?;
    let replica = cluster.at(7003)?;
    cluster.apply(Fault::Kill(master))?;
    assert!(cluster.apply(Fault::Kill(master)).is_err());

    let suspected = cluster.run_until(MINUTE, |view| view.is_suspected(master))?;
    assert!(suspected > Span::secs(1) && !cluster.view().has_failed(master));
    assert!(!cluster.view().serves_all_slots());
    cluster.run_until(MINUTE, |view| view.has_failed(master))?;
    assert!(!cluster.view().is_master(replica));
    cluster.run_until(MINUTE, View::serves_all_slots)?;
    assert!(cluster.view().is_master(replica));

    cluster.restart(7000)?;
    cluster.converge(MINUTE)?;
    cluster.step("expect all see 7000 replica of 7003")?;
    cluster.step("expect invariant one-vote-per-epoch holds")?;
    assert!(cluster.log(7003)?.contains("Failover election won"));
    assert!(cluster.step("log 7003")?.contains("Failover election won"));
    Ok(())
}

#[test]
fn unmet_condition_times_out() -> Result {
    let mut cluster = builder().start()?;
    let begun = cluster.now();
    let master = cluster.at(7000)?;
    let never = cluster.run_until(Span::secs(5), |view| view.has_failed(master));
    assert_eq!(never, Err(ClusterError::TooLate(Span::secs(5))));
    assert_eq!(cluster.now(), begun + Span::secs(5));

    let error = cluster.wait_until(Span::secs(1), "7000 is fail").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    assert_eq!(cluster.now(), begun + Span::secs(6));
    Ok(())
}

#[test]
fn partition_has_the_same_snapshot_for_other_seeds_and_versions() -> Result {
    for (seed, version) in [(1, "6.2.3"), (u64::MAX, "valkey-9.1")] {
        let builder = Cluster::build(Seed(seed)).version(version).node_timeout(Span::secs(1));
        let mut cluster = builder.start()?;
        cluster.partition(&[7000], &[7001, 7002])?;
        assert!(cluster.converge(Span::secs(4)).unwrap_err().is_timeout());
        assert!(!cluster.view().is_ok(cluster.at(7000)?));

        assert_eq!(
            cluster.cluster_nodes(7001)?,
            "7000 127.0.0.1:7000@17000 master,fail - epoch=1 0-5460\n\
             7001 127.0.0.1:7001@17001 myself,master - epoch=2 connected 5461-10922\n\
             7002 127.0.0.1:7002@17002 master - epoch=3 connected 10923-16383\n"
        );
        assert_eq!(
            cluster.cluster_info(7000)?,
            "cluster_state:fail\ncluster_slots_assigned:16384\ncluster_slots_ok:5461\n\
             cluster_slots_pfail:10923\ncluster_slots_fail:0\ncluster_known_nodes:3\n\
             cluster_size:3\ncluster_current_epoch:3\ncluster_my_epoch:1\n"
        );
    }
    Ok(())
}

#[test]
fn settings_reach_the_nodes_and_the_network() -> Result {
    let latency = Span::millis(20);
    let builder = builder().set("maxclients", "77").version("7.0").latency(latency, latency);
    let mut cluster = builder.set("port", "8000").start()?;
    assert!(cluster.redis_cli("-p 8002 info server")?.contains("redis_version:7.0."));
    assert_eq!(cluster.redis_cli("-p 8000 -c set key value")?, "OK\n");
    cluster.step("expect on all config get maxclients contains 77")?;

    // The handshake and the command take one round trip each.
    let begun = cluster.now();
    assert_eq!(cluster.command(8000, [&b"ECHO"[..], b"\xff {x}"])?, Reply::bulk(b"\xff {x}"));
    assert_eq!(cluster.now().since(begun).as_millis(), 80);
    Ok(())
}

#[test]
fn workload_on_the_minority_side_loses_writes() -> Result {
    let shop = Workload::new("shop").beside(7000).rate(20).keys(5).option("prefix", "'{bar}'");
    let later = Workload::new("later").stopped();
    let mut cluster = builder().replicas(1).workload(shop).workload(later).start()?;
    cluster.run_for(Span::secs(1))?;
    cluster.isolate(&[7000])?;
    cluster.wait_until(MINUTE, "7003 is master")?;
    cluster.heal()?;
    cluster.converge(MINUTE)?;

    let shop = cluster.workload("shop")?;
    assert!(shop.lost() > 0 && shop.kept() > 0, "{shop:?}");
    assert_eq!(shop.kept() + shop.lost() + shop.unknown(), shop.acknowledged());
    assert_eq!(shop.counter("lost"), Some(shop.lost()));
    cluster.step(&format!("expect workload shop lost = {}", shop.lost()))?;

    assert_eq!(cluster.workload("later")?.acknowledged(), 0);
    cluster.steps(&["start workload later", "wait 200ms"])?;
    assert!(cluster.workload("later")?.acknowledged() > 0);
    Ok(())
}

#[test]
fn methods_compose_with_timed_steps() -> Result {
    let mut cluster = builder().start()?;
    cluster.step("isolate 7000 for 100ms")?;
    cluster.isolate(&[7000])?;
    cluster.wait_until(MINUTE, "7001 sees 7000 fail")?;
    cluster.step("heal")?;

    cluster.step("pause 7001 for 100ms")?;
    cluster.apply(Fault::Pause(cluster.at(7001)?))?;
    cluster.step("kill 7002 for 100ms")?;
    cluster.run_for(Span::secs(1))?;
    cluster.steps(&["resume 7001", "expect 7002 running"])?;

    cluster.step("after 100ms kill 7002")?;
    cluster.kill(7002)?;
    let error = cluster.run_for(Span::secs(1)).unwrap_err();
    assert!(error.to_string().contains("after 100ms kill 7002"), "{error}");
    cluster.step("start 7002").map(drop)
}

#[test]
fn steps_can_form_a_cluster_with_input_loops_and_variables() -> Result {
    let mut cluster = builder().option("cluster.formed", "false").start()?;
    cluster.step("start all")?;
    let create = "redis-cli --cluster create 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002";
    assert!(cluster.steps(&[create, "> yes"])?.contains("All 16384 slots covered"));
    cluster.wait_until(MINUTE, "cluster is ok")?;

    cluster.step("let m = master of key foo")?;
    cluster.step("repeat 3 times: wait 1ms, on {m} incr foo")?;
    assert_eq!(cluster.step("get foo")?, "\"3\"\n");
    cluster.step("in background: redis-cli -p 7002 incr foo")?;
    cluster.run_for(Span::secs(1))?;
    assert_eq!(cluster.step("wait for redis-cli")?, "(integer) 4\n");
    assert!(cluster.cluster_nodes(7000)?.starts_with("7000 127.0.0.1:7000@17000 myself,master"));
    Ok(())
}

#[test]
fn spare_node_can_join() -> Result {
    let mut cluster = builder().option("node", "[{ port = 7006 }]").start()?;
    cluster.restart(7006)?;
    cluster.redis_cli("--cluster add-node 127.0.0.1:7006 127.0.0.1:7000")?;
    cluster.converge(MINUTE)?;
    assert!(cluster.cluster_info(7002)?.contains("cluster_known_nodes:4"));
    Ok(())
}

#[test]
fn invariant_step_reports_an_earlier_violation() -> Result {
    let mut cluster = builder().option("cluster.defects", "['pfail-is-fail']").start()?;
    cluster.isolate(&[7000])?;
    cluster.run_for(Span::secs(3))?;
    let error = cluster.step("expect invariants hold").unwrap_err();
    assert!(error.to_string().contains("`fail-needs-a-majority` was violated"), "{error}");
    Ok(())
}

#[test]
fn unresponsive_node_gives_errors_and_the_cluster_stays_usable() -> Result {
    let mut cluster = builder().masters(1).option("limit", "5s").start()?;
    cluster.steps(&["wait 6s", "pause 7000"])?;
    for (step, kind) in [
        ("redis-cli -p 7000 ping", ErrorKind::TimedOut),
        ("wait until 7000 stopped and 7000 running", ErrorKind::TimedOut),
        ("expect on 7000 ping = PONG", ErrorKind::ExpectationFailed),
        ("pause 7000", ErrorKind::Impossible),
    ] {
        assert_eq!(cluster.step(step).unwrap_err().kind(), kind, "{step}");
    }
    assert_eq!(cluster.command(7000, ["PING"]).unwrap_err().kind(), ErrorKind::TimedOut);

    cluster.step("resume 7000")?;
    assert_eq!(cluster.step("redis-cli -p 7000 echo a")?, "\"a\"\n");
    cluster.converge(MINUTE)?;
    assert_eq!(cluster.command(7000, ["SHUTDOWN"]).unwrap_err().kind(), ErrorKind::ConnectionLost);
    assert_eq!(cluster.command(7000, ["PING"]).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    assert_eq!(cluster.cluster_info(7000).unwrap_err().kind(), ErrorKind::Impossible);
    Ok(())
}

#[test]
fn invalid_settings_are_named() {
    let shop = || Workload::new("shop");
    for (builder, expected) in [
        (builder().set("cluster-node-timeout", "soon"), "`soon` for `cluster-node-timeout`"),
        (builder().masters(0), "`0` for `masters`"),
        (builder().replicas(u16::MAX), "`65535` for `replicas`"),
        (builder().version("memcached"), "`memcached` for `version`"),
        (builder().latency(Span::secs(2), Span::secs(1)), "`2s..1s` for `latency`"),
        (builder().latency(Span::ZERO, Span::ZERO), "for `latency`"),
        (builder().option("disk.speed", "1"), "`disk.speed=1` for `option`"),
        (builder().workload(shop().rate(0)), "rate=0` for `workload`"),
        (builder().workload(shop().beside(9)), "for `workload`"),
        (builder().workload(shop()).workload(shop()), "shop"),
        (builder().workload(Workload::new("a\n\"b")), "name"),
    ] {
        let error = builder.start().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidInput, "{error}");
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn invalid_arguments_leave_the_cluster_unchanged() -> Result {
    let mut cluster = builder().start()?;
    let begun = cluster.now();
    let node = cluster.at(7000)?;
    assert_eq!(cluster.at(7006), Err(ClusterError::NoNode(7006)));
    for outcome in [
        cluster.partition(&[7000], &[7000, 7001]),
        cluster.partition(&[], &[7001]),
        cluster.isolate(&[7000, 9]),
        cluster.isolate(&[7000, 7001, 7002]),
        cluster.run_for(Span(u64::MAX)),
        cluster.workload("shop").map(drop),
    ] {
        assert_eq!(outcome.unwrap_err().kind(), ErrorKind::InvalidInput);
    }
    for fault in [
        Fault::Pause(NodeNo(9)),
        Fault::Cut(vec![(Site::Beside(NodeNo(9)), Site::Clients)]),
        Fault::Loss(node.into(), Site::Clients, 1_001),
        Fault::Delay(node.into(), Site::Clients, Delay { low: MINUTE, high: Span::ZERO }),
        Fault::Clock(node, i64::MAX),
        Fault::ClockJump(node, i64::MIN),
        Fault::Drift(node, i32::MIN),
        Fault::SlowDisk(node, Span(u64::MAX)),
        Fault::Move(node, "127.0.0.1:65000".parse().unwrap()),
        Fault::intercept((node, NodeNo(1), MessageMatch::Replication), Interception::Lose(0)),
    ] {
        assert_eq!(cluster.apply(fault).unwrap_err().kind(), ErrorKind::InvalidInput);
    }
    for step in ["", "kil 7000", "kill 9", "> yes", "kill {m}", "expect workload shop lost = 0"] {
        let error = cluster.steps(&["kill 7000", step]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidInput, "{step}");
    }
    assert_eq!(cluster.command(7000, [""; 0]).unwrap_err().kind(), ErrorKind::InvalidInput);
    assert!(cluster.redis_cli("-p 7000 get 'key").is_err());

    assert_eq!(cluster.now(), begun);
    assert_eq!(cluster.converge(Span::ZERO)?, Span::ZERO);
    assert!(cluster.redis_cli("--scan").is_err());
    Ok(())
}

#[test]
fn approximated_settings_give_warnings() -> Result {
    assert_eq!(builder().start()?.warnings(), [""; 0]);

    let warnings = builder().version("5.0").set("tcp-keepalive", "1").start()?.warnings().concat();
    assert!(warnings.contains("nearest model") && warnings.contains("tcp-keepalive"), "{warnings}");
    Ok(())
}

#[test]
fn cluster_that_cannot_connect_times_out() {
    let builder = builder().masters(2).set("hz", "1").latency(MINUTE, Span(u64::MAX));
    assert!(builder.start().unwrap_err().is_timeout());
}

#[test]
fn the_sides_of_a_partition_disagree_on_the_master_of_a_key() -> Result {
    let mut cluster = builder().replicas(1).start()?;
    cluster.isolate(&[7002])?;
    cluster.wait_until(MINUTE, "7000 sees 7005 master")?;
    assert_eq!(cluster.master_of(7000, "foo")?, Some(7005));
    assert_eq!(cluster.master_of(7002, "foo")?, Some(7002));

    cluster.command(7002, ["CLUSTER", "DELSLOTS", "12182"])?;
    assert_eq!(cluster.master_of(7002, "foo")?, None);
    Ok(())
}
