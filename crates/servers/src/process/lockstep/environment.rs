//! The environment variables of a server. Most are removed, because they are hidden inputs.

use std::env;
use std::ffi::OsString;
use std::process::Command;

const INHERITED: [&str; 7] = [
    "PATH",
    "LD_LIBRARY_PATH",
    "GCOV_PREFIX",
    "GCOV_PREFIX_STRIP",
    "LSAN_OPTIONS",
    "ASAN_SYMBOLIZER_PATH",
    "UBSAN_SYMBOLIZER_PATH",
];

/// The preloaded library must precede the runtime. The leak check needs `ptrace`, and the release
/// of memory depends on a clock.
const ASAN_DEFAULTS: &str =
    "verify_asan_link_order=0:detect_leaks=0:allocator_release_to_os_interval_ms=-1";
const UBSAN_DEFAULTS: &str = "print_stacktrace=1:report_error_type=1";
/// These override the user's options, because a report could otherwise go unnoticed.
const REPORT_FORMAT: &str = "log_path=stderr:log_exe_name=0:color=never:print_summary=1";

pub(super) fn reset_environment(command: &mut Command) {
    command.env_clear().env("TZ", "UTC");
    for name in INHERITED {
        if let Some(value) = env::var_os(name) {
            command.env(name, value);
        }
    }

    // The last occurrence of an option counts.
    for (name, defaults) in [("ASAN_OPTIONS", ASAN_DEFAULTS), ("UBSAN_OPTIONS", UBSAN_DEFAULTS)] {
        let mut options = OsString::from(format!("{defaults}:"));
        options.push(env::var_os(name).unwrap_or_default());
        options.push(format!(":{REPORT_FORMAT}"));
        command.env(name, options);
    }
}
