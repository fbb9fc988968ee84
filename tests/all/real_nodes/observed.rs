//! Confirms the outcomes that `model::observed` expects.

use crate::model::observed::restarts;
use crate::real_nodes::run::with_real_servers;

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
