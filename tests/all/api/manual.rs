//! The tests that `docs/rust-library.md` shows.

use redis_cluster_sim::{Cluster, Reply, Result, Seed, Span, load, transcript};

#[test]
fn a_key_survives_a_failover() -> Result {
    let mut cluster = Cluster::build(Seed(1)).masters(3).replicas(1).start()?;
    cluster.command(7000, ["SET", "foo", "hello"])?;
    cluster.run_for(Span::secs(1))?;

    cluster.kill(7002)?;
    cluster.wait_until(Span::secs(60), "cluster recovers")?;

    let reply = cluster.command(7000, ["GET", "foo"])?;
    assert_eq!(reply, Reply::Bulk(b"hello".to_vec()), "{cluster:#?}");
    assert!(cluster.warnings().is_empty(), "{:#?}", cluster.warnings());
    Ok(())
}

#[test]
fn a_master_without_a_replica_stays_down() -> Result {
    let scenario = r#"
        cluster = { masters = 3, formed = true }
        test = { stable = true, deny-warnings = true }
        script.steps = ["kill 7002", "wait 30s", "on 7000 get foo"]
    "#;
    let plan = load("down.toml", scenario.as_bytes(), &[])?;
    insta::assert_snapshot!(transcript(&plan)?, @r"
    # kill 7002
    # wait 30s

    $ redis-cli -p 7000 get foo
    (error) CLUSTERDOWN The cluster is down
    ");
    Ok(())
}

#[test]
fn the_manual_shows_these_tests() {
    let page = include_str!("../../../docs/rust-library.md");
    let blocks = Vec::from_iter(page.split("```").filter_map(|block| block.strip_prefix("rust\n")));
    assert_eq!(blocks.len(), 2);
    for block in blocks {
        assert!(include_str!("manual.rs").contains(block), "{block}");
    }
}
