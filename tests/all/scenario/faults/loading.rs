//! Faults that hit while a replica loads its master's dataset.

use super::assert_passes;
use crate::support::size::sample;

/// The engine reuses the ID of a lost connection, and asserts that nothing is sent on it.
#[test]
fn a_replica_that_loses_its_master_during_a_load_notices_afterwards() {
    for (version, load) in
        sample(1, [("6.2.3", "disabled"), ("7.0", "swapdb"), ("valkey-9.1", "disabled")])
    {
        let head = format!(
            "cluster = {{ masters = 3, replicas-per-master = 1, formed = true, version = '{version}' }}
            config = {{ key-load-delay = 30000, repl-diskless-load = '{load}' }}
            script.steps = "
        );
        let steps = [
            "send on 7000 debug populate 100 {b} 100000",
            "send on 7004 cluster replicate {7000.id}",
            "wait until 7004 info loading = 1 within 20s",
            "kill 7000",
            "wait 6s",
            "expect 7004 info loading = 0",
            "expect 7004 master_link_status = down",
        ];
        assert_passes(&head, &steps);
    }
}
