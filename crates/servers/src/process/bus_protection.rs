//! Starts servers that by default refuse to open a cluster bus without TLS, as Redis 8.12 does.
//!
//! The option that waives this protection is fatal for a release that lacks it. The version number
//! cannot decide between them, because every development build reports 255.255.255.

use std::fs::{self, File};
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant};

use crate::process::group::ProcessGroup;
use crate::process::program::ServerProgram;
use crate::process::{POLL_INTERVAL, RealServerError, command_in_directory};
use sim_core::Since;
use sim_node::config::BUS_PROTECTION;

/// The arguments with which a protected server starts without TLS.
pub(crate) const OPT_OUT_ARGUMENTS: [&str; 2] = ["--cluster-bus-port-protected-mode", "no"];

/// No release of an earlier series has the directive.
const DIRECTIVE_SINCE: Since = Since::redis(8, 2);

/// An empty configuration for a cluster node. Without a port, the server exits before it listens.
const PROBE_ARGUMENTS: [&str; 7] =
    ["/dev/null", "--cluster-enabled", "yes", "--bind", "127.0.0.1", "--port", "0"];
/// The last message of a server that has accepted that configuration.
const ACCEPTED_MESSAGE: &str = "not listen anywhere";
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns true if a program refuses to start a cluster node without TLS by default.
pub(crate) fn is_default(program: &ServerProgram) -> Result<bool, RealServerError> {
    if !DIRECTIVE_SINCE.is_in(program.release()) {
        return Ok(false);
    }

    // A server that has the directive but does not enforce it also names it, in a warning.
    let output = probe(program)?;
    Ok(output.contains(BUS_PROTECTION) && !output.contains(ACCEPTED_MESSAGE))
}

/// Returns true if a redis.conf sets the directive. [`OPT_OUT_ARGUMENTS`] would override that setting.
pub(crate) fn is_set_in(config: &str) -> bool {
    let mut names = config.lines().filter_map(|line| line.split_whitespace().next());
    names.any(|name| name.eq_ignore_ascii_case(BUS_PROTECTION))
}

/// Runs a program with [`PROBE_ARGUMENTS`], and returns its output.
fn probe(program: &ServerProgram) -> Result<String, RealServerError> {
    let cannot_run = RealServerError::cannot_run(&program.path);
    let group = ProcessGroup::new(None)?;
    let output_path = group.directory().join("output");
    let output = File::create(&output_path).map_err(cannot_run)?;

    let mut command = command_in_directory(group.directory(), &program.path).map_err(cannot_run)?;
    command
        .args(PROBE_ARGUMENTS)
        .stdin(Stdio::null())
        .stderr(output.try_clone().map_err(cannot_run)?)
        .stdout(output);
    let mut child = group.spawn(&mut command).map_err(cannot_run)?;

    let started = Instant::now();
    while child.try_wait().map_err(cannot_run)?.is_none() {
        if started.elapsed() > PROBE_TIMEOUT {
            let _ = child.kill();
        }
        thread::sleep(POLL_INTERVAL);
    }

    let output = fs::read(&output_path).map_err(cannot_run)?;
    Ok(String::from_utf8_lossy(&output).into_owned())
}
