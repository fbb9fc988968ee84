//! Confirms the outcomes of `model::upgrades`, for the paths whose servers are in `REAL_SERVERS`.

use std::collections::BTreeMap;

use sim_core::Version;
use sim_servers::virtual_time::Servers;

use crate::model::upgrades::{PATHS, outcomes};
use crate::real_nodes::servers;

#[test]
#[ignore = "real servers"]
fn upgrades_and_rollbacks_end_as_in_the_model() {
    let programs: BTreeMap<_, _> = servers()
        .into_iter()
        .map(|path| (Servers::single(&path).unwrap().series(), path))
        .collect();
    let program = |name: &str| programs.get(Version::named(name).unwrap().series_name());
    let options = |from: &str, to: &str| {
        let [old, new] = [from, to].map(|name| program(name).unwrap().display());
        format!("--server {old} --server {to}={new}")
    };

    let mut real = Vec::new();
    let mut model = Vec::new();
    for path @ (old, new) in PATHS {
        if program(old).is_some() && program(new).is_some() {
            real.push((path, outcomes(path, options)));
            model.push((path, outcomes(path, |_, _| String::new())));
        }
    }
    assert!(!real.is_empty(), "no path matches the servers");
    assert_eq!(real, model);
}
