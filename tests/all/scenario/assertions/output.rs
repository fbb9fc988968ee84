//! Errors and echoes do not stand in for replies.

use crate::scenario::assertions::{last_step_passes, plan, run_on_model};
use crate::support::size::sample;

fn passes(setup: &str, check: &str) -> bool {
    let steps: Vec<_> = setup.split("; ").chain([check]).collect();
    let plan = plan("version = '7.2'", &steps);
    last_step_passes(&plan, &run_on_model(&plan))
}

#[test]
fn an_error_only_satisfies_a_check_that_names_it() {
    for format in sample(1, ["--no-raw", "--raw", "--csv", "--json"]) {
        let moved = format!("redis-cli -p 7000 {format} get foo");
        assert!(passes(&moved, "expect output contains MOVED"), "{format}");
        assert!(!passes(&moved, "expect output contains 1"), "{format}");
        assert!(!passes(&moved, "expect not output contains NULL"), "{format}");

        let nested = format!(
            "set foo bar; redis-cli -p 7002 {format}; > multi; > incr foo; > get foo; > exec"
        );
        assert!(passes(&nested, "expect output contains bar"), "{format}");
        assert!(!passes(&nested, "expect output contains val"), "{format}");
        assert!(!passes(&nested, "expect not output contains nil"), "{format}");
    }
}

#[test]
fn only_another_error_code_rules_one_out() {
    for format in ["--no-raw", "--raw", "--csv", "--json"] {
        let moved = format!("redis-cli -p 7000 {format} get foo");
        assert!(passes(&moved, "expect not output contains CLUSTERDOWN"), "{format}");
        assert!(!passes(&moved, "expect not output contains MOVED"), "{format}");
    }
    assert!(!passes("kill 7002; get foo", "expect not output contains CLUSTERDOWN"));
    assert!(!passes("on 7000 get foo | wc -l", "expect not output contains MOVED"));
    assert!(!passes("kill 7002", "expect not on 7002 get foo contains CLUSTERDOWN"));
    for check in ["contains CLUSTERDOWN", "contains ':700'", "contains ':'", "!= bar"] {
        assert!(!passes("ping", &format!("expect on 7000 get foo {check}")), "{check}");
    }
}

#[test]
fn the_name_of_a_channel_is_not_a_message() {
    let setup = "listen on 7000 subscribe 'big news' subscribers; wait 50ms";
    assert!(!passes(setup, "expect listeners heard 'big news'"));
    assert!(!passes(setup, "expect listeners heard subscribers"));
    assert!(passes(setup, "expect listeners heard 'subscribe big news 1'"));
}
