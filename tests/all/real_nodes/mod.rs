//! Scenarios on real servers in virtual time. The ignored tests need `REAL_SERVERS`, a
//! colon-separated list of `redis-server` or `valkey-server` programs.
#![cfg(target_os = "linux")]

mod advice;
mod assertions;
mod bus_packets;
mod bus_protection;
mod catalogue;
mod comparison;
mod conformance;
mod data_loss;
mod data_sizes;
mod debugging;
mod host;
mod logs;
mod measure;
mod observed;
mod pods;
mod properties;
mod random;
mod run;
mod search;
mod service;
mod single_faults;
mod story;
mod upgrades;
mod upstream;

use std::path::{Path, PathBuf};

use crate::support::process::clean_command;

/// Returns the programs in `REAL_SERVERS`.
pub fn servers() -> Vec<PathBuf> {
    let list = std::env::var_os("REAL_SERVERS").expect("set REAL_SERVERS to a list of programs");
    std::env::split_paths(&list).collect()
}

/// Returns the value of `--as` that selects the model of a program.
fn model_of(server: &Path) -> String {
    let line = clean_command(server).arg("--version").output().unwrap().stdout;
    let line = String::from_utf8(line).unwrap();
    let number = line.split(' ').find_map(|word| word.strip_prefix("v=")).unwrap();
    let product = if line.starts_with("Valkey") { "valkey" } else { "redis" };
    format!("{product}-{number}")
}
