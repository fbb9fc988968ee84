//! Confirms the outcomes that `model::observed` expects.

use crate::model::failing_imports;
use crate::model::observed::{on_valkey, restarts};
use crate::model::slow_disks::{self, Generation};
use crate::real_nodes::run::with_real_servers;
use crate::support::process::clean_command;
use crate::support::project::Project;
use crate::support::size::extended;

#[test]
#[ignore = "real servers"]
fn a_restart_loads_the_same_data_as_the_model() {
    let mut failures = Vec::new();
    for text in restarts() {
        let (project, servers) = with_real_servers(&text);
        for server in servers {
            let run = project.sim(&format!("run a.toml --server {server}"));
            if run.code != Some(0) {
                failures.push(format!("{server}: {text}\n{}", run.stderr));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
#[ignore = "real servers"]
fn verify_compares_durations_without_a_crash() {
    for (step, fault) in [("pause", "pause"), ("isolate", "partition")] {
        let (project, servers) = with_real_servers(&format!(
            "config.cluster-node-timeout = 500
             cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}
             script.steps = ['wait 1s..2s', '{step} 7000', 'wait 3s']"
        ));
        let report = project.sim(&format!("verify a.toml --runs 2 --server {}", servers[0])).stdout;
        assert!(report.contains(&format!("{fault} -> promotion")), "{report}");
    }
}

#[test]
#[ignore = "real servers"]
fn valkey_behaves_like_its_model() {
    let valkey = std::env::var_os("REAL_VALKEY").expect("set REAL_VALKEY to Valkey 9.1");
    for text in on_valkey() {
        let project = Project::with(&[("a.toml", &text)]);
        std::os::unix::fs::symlink(&valkey, project.path("valkey")).unwrap();
        project.sim("run a.toml --server ./valkey").assert(0, &[]);
    }
}

fn version_of(project: &Project, server: &str) -> String {
    let output = clean_command(project.path(server)).arg("--version").output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "real servers"]
fn a_slow_disk_delays_saves_and_rewrites_as_in_the_model() {
    let (project, servers) = with_real_servers("");
    for server in servers.iter().rev().step_by(extended(2, 1)) {
        let options = format!("--server {server}");
        let generation = match version_of(&project, server) {
            version if version.starts_with("Redis server v=6.") => Generation::Redis6,
            version if version.starts_with("Redis server v=8.") => Generation::Redis8,
            _ => Generation::Redis7OrValkey,
        };
        slow_disks::check_fsync_counts(&project, &options, generation);
        if generation != Generation::Redis6 {
            slow_disks::check_interrupted_save(&project, &options);
        }
    }
}

/// Each server runs the cases for its own release, so those for Redis need 8.10 in `REAL_SERVERS`.
#[test]
#[ignore = "real servers"]
fn imports_fail_as_in_the_model() {
    let (project, servers) = with_real_servers("");
    let mut checked = 0;
    for server in servers {
        let version = version_of(&project, &server).to_lowercase();
        for case in failing_imports::cases() {
            if version.starts_with(&format!("{}.", case.version.replace('-', " server v="))) {
                case.check(&project, &format!("--server {server}"));
                checked += 1;
            }
        }
    }
    assert!(checked > 0, "add Valkey 9.1 or Redis 8.10 to REAL_SERVERS");
}
