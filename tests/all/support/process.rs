//! Starts programs in a state that does not depend on how `cargo test` was started.

use std::env;
use std::ffi::OsStr;
use std::process::{Command, Stdio};

use crate::support::size::IS_FULL;

/// The variables that a program needs in order to run, or that help to debug it.
const INHERITED: &[&str] = &[
    "PATH",
    "LD_LIBRARY_PATH",
    "DYLD_FALLBACK_LIBRARY_PATH",
    "SYSTEMROOT",
    "TMPDIR",
    "TMP",
    "TEMP",
    "LLVM_PROFILE_FILE",
    "RUST_BACKTRACE",
];

/// Returns a [`clean_command`] for the `sim` program.
pub fn sim_command() -> Command {
    let mut command = clean_command(env!("CARGO_BIN_EXE_sim"));
    // The quick tests start thousands of short runs, for which clearing huge pages costs more than
    // it saves. An optimised build is tested with the allocator's defaults.
    if !IS_FULL {
        command.env("MIMALLOC_ALLOW_THP", "0");
    }
    command
}

/// Returns a command with a minimal environment, empty input and default signal handling. Spawn it
/// on the calling thread, because a child inherits that thread's signal mask.
pub fn clean_command(program: impl AsRef<OsStr>) -> Command {
    #[cfg(unix)]
    {
        reset_signals();
        raise_open_file_limit();
    }

    let mut command = Command::new(program);
    command.env_clear().stdin(Stdio::null());
    for name in INHERITED {
        if let Some(value) = env::var_os(name) {
            command.env(name, value);
        }
    }
    command
}

/// Keeps children from inheriting blocked or ignored signals. `Command` itself resets SIGPIPE.
#[cfg(unix)]
fn reset_signals() {
    use rustix::process::Signal;
    use sim_servers::process::is_ignored;

    nix::sys::signal::SigSet::empty().thread_set_mask().unwrap();

    // `exec` resets a handled signal to its default. With a handler that has no effect, the tests
    // themselves still survive a hangup under `nohup`.
    for signal in [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM] {
        if is_ignored(signal) == Some(true) {
            signal_hook::flag::register(signal.as_raw(), std::sync::Arc::default()).unwrap();
        }
    }
}

/// Makes room for the pipes and sockets of many parallel tests. The default on macOS is 256.
#[cfg(unix)]
fn raise_open_file_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};

    const WANTED: u64 = 4_096;

    let mut limit = getrlimit(Resource::Nofile);
    if limit.current.is_some_and(|current| current < WANTED) {
        limit.current = Some(limit.maximum.unwrap_or(WANTED).min(WANTED));
        setrlimit(Resource::Nofile, limit).unwrap();
    }
}

/// Writes an executable script.
///
/// A child writes it. Otherwise, a fork in another test could inherit the open file, and running
/// the script would fail with ETXTBSY.
#[cfg(unix)]
pub fn write_script(path: &std::path::Path, text: &str) {
    let mut shell = clean_command("sh");
    shell.args(["-c", r#"printf %s "$1" >"$2" && chmod 755 "$2""#, "sh", text]).arg(path);
    assert!(shell.status().unwrap().success());
}
