//! The `sim` executable.

use std::panic;
use std::process::{self, ExitCode};

/// mimalloc is faster than the system allocator for the small, short-lived allocations that
/// dominate a run.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The exit code after a panic, even in a build with `panic = "abort"`.
const PANIC_EXIT_CODE: i32 = 101;

fn main() -> ExitCode {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |bug| {
        report(bug);
        redis_cluster_sim::internal::report_panicked_case();
        process::exit(PANIC_EXIT_CODE);
    }));
    redis_cluster_sim::internal::main()
}
