//! Servers that refuse to start a cluster node without TLS. A script stands in for them.

use std::fs;

use crate::real_nodes::search::write_wrapper;
use crate::real_nodes::servers;
use crate::support::project::Project;

const OPTION: &str = "cluster-bus-port-protected-mode";
const REFUSAL: &str = "is enabled but tls-cluster is disabled";

/// Writes a scenario and two programs, which both report the version of a development build.
/// `./open` is the last real server. `./protected` needs the option, which it does not pass on.
fn project(scenario: &str) -> Project {
    let project = Project::with(&[("a.toml", scenario)]);
    let server = fs::canonicalize(servers().last().unwrap()).unwrap();
    let exec = format!("exec '{}' \"$@\"", server.display());
    let version = format!(
        r#"if [ "$1" = --version ]; then
            ({exec}) | sed 's/.*v=[^ ]*/Redis server v=255.255.255/'
            exit
        fi"#
    );
    // The server itself must exit, because the driver waits for it to load the preloaded library.
    let protection = format!(
        r#"waiver=$(grep -s '^{OPTION} no' "$1")
        [ -z "$waiver" ] || sed -i '/^{OPTION} no/d' "$1"
        case "$* --$waiver" in
        *'--{OPTION} no'*) ;;
        *) echo '{OPTION} {REFUSAL}' >&2; set -- "$1" --port invalid ;;
        esac
        for word; do
            shift
            [ "$word" = --{OPTION} ] || [ "$previous" = --{OPTION} ] || set -- "$@" "$word"
            previous=$word
        done"#
    );

    write_wrapper(&project, "open", &format!("{version}\n{exec}"));
    write_wrapper(&project, "protected", &format!("{version}\n{protection}\n{exec}"));
    project
}

const ONE_NODE: &str = "cluster = { masters = 1, formed = true }
script.steps = ['expect on 7000 ping = PONG']";

#[test]
#[ignore = "real servers"]
fn an_upgrade_does_not_add_the_option() {
    let project = project(
        "cluster = { masters = 1, formed = true }
        script.steps = [
            'upgrade 7000 to 8.12', 'restart 7000', 'expect on 7000 ping = PONG',
        ]",
    );
    project
        .sim("run a.toml --server ./open --server 8.12=./protected")
        .assert(2, &["a.toml:3:38", "node 7000 did not start"]);
    project
        .sim("run a.toml --server ./open --server 8.12=./open")
        .assert(0, &[])
        .assert_lacks(OPTION);
}

#[test]
#[ignore = "real servers"]
fn the_setting_of_a_scenario_is_not_overridden() {
    let project = project(ONE_NODE);
    project.sim("run a.toml --server ./protected").assert(0, &[]);

    project.write("a.toml", &format!("config.{OPTION} = true\n{ONE_NODE}"));
    project.sim("run a.toml --server ./protected").assert(2, &[REFUSAL]);
}

mod wall_clock {
    use super::{ONE_NODE, project};

    #[test]
    #[ignore = "real servers"]
    fn verify_starts_a_protected_server() {
        // The scenario needs no redis-cli.
        let command = "verify a.toml --backend wall-clock --server ./protected --cli /bin/false";
        project(ONE_NODE).sim(command).assert(0, &[]);
    }
}
