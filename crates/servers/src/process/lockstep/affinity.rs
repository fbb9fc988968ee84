//! Keeps the driver's thread and its servers on one CPU.
//!
//! Only one of them runs at a time, but the kernel would wake each on another CPU, which costs an
//! interrupt and a cold cache. This only affects speed, so failures are ignored.

use std::cell::Cell;
use std::time::{Duration, Instant};

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

const THIS_THREAD: Pid = Pid::from_raw(0);
const PIN_DURATION: Duration = Duration::from_millis(200);
/// The time in which the kernel can move the thread away from a CPU that other work needs too.
const RELEASE_DURATION: Duration = Duration::from_millis(5);

#[derive(Clone, Copy)]
enum CpuAffinity {
    Unpinned,
    Pinned { cpu: usize, allowed: CpuSet, since: Instant },
    Released { since: Instant },
}

thread_local! {
    static PLACEMENT: Cell<CpuAffinity> = const { Cell::new(CpuAffinity::Unpinned) };
}

/// The CPU of a server's main thread.
#[derive(Debug)]
pub(super) struct ServerCpu(Option<usize>);

impl ServerCpu {
    /// Pins this thread, so that the server that it starts next inherits the CPU. All servers must
    /// start alike, because jemalloc counts the CPUs that it may use.
    pub(super) fn for_new_server() -> ServerCpu {
        ServerCpu(pin_thread())
    }

    /// Moves the server to this thread's CPU. Call this before each turn.
    pub(super) fn follow_driver(&mut self, server_pid: u32) {
        match PLACEMENT.get() {
            CpuAffinity::Pinned { since, .. } if since.elapsed() >= PIN_DURATION => {
                release_thread();
                return;
            }
            CpuAffinity::Released { since } if since.elapsed() < RELEASE_DURATION => return,
            _ => {}
        }

        let Some(cpu) = pin_thread() else { return };
        if self.0 != Some(cpu) {
            self.0 = Some(cpu);
            let _ = set_affinity(Pid::from_raw(server_pid as i32), cpu);
        }
    }
}

/// Restricts this thread to its current CPU, and returns that CPU.
fn pin_thread() -> Option<usize> {
    if let CpuAffinity::Pinned { cpu, .. } = PLACEMENT.get() {
        return Some(cpu);
    }

    let allowed = sched_getaffinity(THIS_THREAD).ok()?;
    let cpu = sched_getcpu().ok()?;
    set_affinity(THIS_THREAD, cpu).ok()?;
    PLACEMENT.set(CpuAffinity::Pinned { cpu, allowed, since: Instant::now() });
    Some(cpu)
}

/// Gives this thread its CPUs back. Threads that it starts would otherwise inherit the single CPU.
pub(crate) fn release_thread() {
    if let CpuAffinity::Pinned { allowed, .. } = PLACEMENT.get() {
        let _ = sched_setaffinity(THIS_THREAD, &allowed);
        PLACEMENT.set(CpuAffinity::Released { since: Instant::now() });
    }
}

fn set_affinity(thread: Pid, cpu: usize) -> nix::Result<()> {
    let mut cpu_set = CpuSet::new();
    cpu_set.set(cpu)?;
    sched_setaffinity(thread, &cpu_set)
}
