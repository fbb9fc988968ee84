//! Compares `reshard` and `rebalance`, including their prompts, key migration and errors.

use sim_core::args;
use sim_servers::process::RespClient;

use super::{Comparison, three_masters};
use crate::support::real::{Binaries, Servers};

/// A hash tag for slot 0.
const TAG: &str = "{06S}";

/// Flushes all servers, assigns slot 0 to the first one and writes `keys` keys to it.
fn fill_slot_0(servers: &Servers, keys: usize) {
    for number in 0..3 {
        servers.call(number, "FLUSHALL");
    }
    servers.arrange(&[(0..1, 0)]);
    let mut client = RespClient::connect("127.0.0.1", servers.port(0)).unwrap();
    for key in 0..keys {
        let reply = client.call(&args(["SET", &format!("{TAG}{key}"), "value"])).unwrap();
        assert_eq!(reply.error(), None);
    }
}

#[test]
#[ignore = "wall clock"]
fn resharding_prints_the_same_9() {
    let binaries = Binaries::find();
    let servers = three_masters(&binaries, 0);
    let comparison = Comparison { binaries: &binaries };
    let first = servers.address(0);
    let [a, b, c] = [0, 1, 2].map(|number| servers.id(number));
    let words = ["--cluster", "reshard", &first, "--cluster-from", &a, "--cluster-to", &b];
    let move_one = [&words[..], &["--cluster-slots", "1", "--cluster-yes"]].concat();

    // Migrating 23 keys takes three batches by default, and twelve batches with a pipeline size of
    // two.
    let ran = comparison.same_after(|| fill_slot_0(&servers, 23), &move_one, &[]);
    assert!(ran.stdout.ends_with(&format!("{}\n", ".".repeat(23))));
    let batches_of_two = [&move_one[..], &["--cluster-pipeline", "2"]].concat();
    comparison.same_after(|| fill_slot_0(&servers, 23), &batches_of_two, &[]);

    // Reshard from several sources, to check how redis-cli divides the slots between them.
    let several = || {
        fill_slot_0(&servers, 0);
        servers.arrange(&[(0..10, 0), (10_923..10_933, 2)]);
    };
    let sources = format!("{a},{c}");
    let words = ["--cluster", "reshard", &first, "--cluster-from", &sources, "--cluster-to", &b];
    let seven = [&words[..], &["--cluster-slots", "7", "--cluster-yes"]].concat();
    comparison.same_after(several, &seven, &[]);
    let capital = a.to_uppercase();
    let words = ["--cluster", "reshard", &first, "--cluster-from", &capital, "--cluster-to", &b];
    let three = [&words[..], &["--cluster-slots", "3", "--cluster-yes"]].concat();
    comparison.same_after(several, &three, &[]);

    // Interactive mode, with invalid answers to each prompt.
    let dialogue = ["--cluster", "reshard", &first];
    let input = ["0", "99999", "abc", "4", "", &b, "all", "yes"];
    comparison.same_after(several, &dialogue, &input);
    comparison.same_after(several, &dialogue, &["2", &b, &a, &c, "done", "no"]);
    comparison.same_after(several, &dialogue, &["2", &b, "done"]);
    comparison.same_after(several, &dialogue, &["2", &b, &b, "nosuch"]);
    comparison.same_after(several, &dialogue, &["2", "nosuch"]);
    comparison.same(
        &[
            &dialogue[..],
            &[
                "--cluster-slots",
                "-3",
                "--cluster-to",
                &b,
                "--cluster-from",
                "all",
                "--cluster-yes",
            ],
        ]
        .concat(),
    );

    // If a source is listed twice, the second SETSLOT fails and never reaches the other nodes.
    let twice = format!("{a},{a}");
    let words = ["--cluster", "reshard", &first, "--cluster-from", &twice, "--cluster-to", &b];
    let words = [&words[..], &["--cluster-slots", "2", "--cluster-yes"]].concat();
    assert_eq!(comparison.same_after(several, &words, &[]).exit, 1);
}

#[test]
#[ignore = "wall clock"]
fn existing_target_keys_are_handled_the_same_8_3() {
    let binaries = Binaries::find();
    let servers = three_masters(&binaries, 0);
    let comparison = Comparison { binaries: &binaries };
    let (first, a, b) = (servers.address(0), servers.id(0), servers.id(1));
    let plant = |value: &str| {
        fill_slot_0(&servers, 3);
        servers.call_ok(1, &format!("CLUSTER SETSLOT 0 IMPORTING {a}"));
        let mut client = RespClient::connect("127.0.0.1", servers.port(1)).unwrap();
        for key in [1, 2] {
            client.call(&args(["ASKING"])).unwrap();
            let reply = client.call(&args(["SET", &format!("{TAG}{key}"), value])).unwrap();
            assert_eq!(reply.error(), None);
        }
        servers.call_ok(1, "CLUSTER SETSLOT 0 STABLE");
    };
    let words = ["--cluster", "reshard", &first, "--cluster-from", &a, "--cluster-to", &b];
    let words = [&words[..], &["--cluster-slots", "1", "--cluster-yes"]].concat();
    assert_eq!(comparison.same_after(|| plant("value"), &words, &[]).exit, 0);
    assert_eq!(comparison.same_after(|| plant("another"), &words, &[]).exit, 1);
    let replace = [&words[..], &["--cluster-replace"]].concat();
    assert_eq!(comparison.same_after(|| plant("another"), &replace, &[]).exit, 0);
}

#[test]
#[ignore = "wall clock"]
fn rebalancing_prints_the_same_10() {
    let binaries = Binaries::find();
    let servers = three_masters(&binaries, 0);
    let comparison = Comparison { binaries: &binaries };
    let first = servers.address(0);
    let ids = [0, 1, 2].map(|number| servers.id(number));
    let rebalance = ["--verbose", "--cluster", "rebalance", &first];
    let weights: Vec<String> =
        ids.iter().zip(["2", "1.5", "0"]).map(|(id, weight)| format!("{id}={weight}")).collect();
    let simulate =
        ["--cluster-simulate", "--cluster-weight", &weights[0], &weights[1], &weights[2]];
    comparison.same(&[&rebalance[..], &simulate].concat());
    comparison
        .same(&[&rebalance[..], &["--cluster-simulate", "--cluster-threshold", "0.001"]].concat());
    comparison.same(&[&rebalance[..], &["--cluster-threshold", "0"]].concat());
    comparison.same(&[&rebalance[..], &["--cluster-threshold", "1.5x"]].concat());
    let nothing: Vec<String> = ids.iter().map(|id| format!("{id}=0")).collect();
    let none = ["--cluster-weight", &nothing[0], &nothing[1], &nothing[2]];
    assert_eq!(comparison.same(&[&rebalance[..], &none].concat()).exit, 1);

    // Unbalance the cluster by moving 300 slots from the second server to the first.
    let tilt = || {
        fill_slot_0(&servers, 12);
        servers.arrange(&[(0..300, 0), (5461..5761, 0)]);
    };
    assert_eq!(comparison.same_after(tilt, &rebalance, &[]).exit, 0);
}
