//! sim serve --as redis-8.10 -- cargo test (requires the `redis` crate with the `cluster` feature)

use std::env;

use redis::cluster::ClusterClient;
use redis::{Client, Commands, RedisResult};

fn sim(step: &str) -> RedisResult<String> {
    let control = format!("redis://127.0.0.1:{}", env::var("SIM_PORT").unwrap());
    redis::cmd("SIM").arg(step).query(&mut Client::open(control)?.get_connection()?)
}

#[test]
fn writes_go_on_after_a_failover() -> RedisResult<()> {
    sim("reset")?; // resets the cluster in a few milliseconds
    let mut cluster = ClusterClient::new([env::var("REDIS_URL").unwrap()])?.get_connection()?;
    let () = cluster.set("cart:2", "apples")?;
    sim("kill 7002 for 30s")?; // the master that owns the key
    sim("wait until 7005 sees 7005 master within 20s")?;
    // redis-rs only discovers the new master once the old master has come back as a replica and
    // sends a redirect.
    sim("wait until 7002 sees 7002 replica within 60s")?;
    assert_eq!(cluster.get::<_, String>("cart:2")?, "apples");
    Ok(())
}
