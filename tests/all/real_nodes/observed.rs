//! Confirms the outcomes that `model::observed` expects.

use crate::model::observed::{on_valkey, restarts};
use crate::real_nodes::run::with_real_servers;
use crate::support::project::Project;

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
