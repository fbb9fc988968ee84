//! Detects a node that does not end its turn.
//!
//! A wall-clock timeout would fail healthy runs on a busy machine. The watchdog instead samples
//! `/proc`, and only counts CPU time and time during which no thread of the node could run.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::Pid;

use crate::process::lockstep::HangReason;

pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
const MAX_IDLE_SAMPLES: u32 = 20;
/// The CPU time allowed for one turn, in the units of `/proc`, which are hundredths of a second.
const MAX_TICKS: u64 = 300;

/// The samples of one turn.
#[derive(Debug)]
pub(super) struct Watchdog {
    sampled_at: Instant,
    initial_cpu_ticks: Option<u64>,
    idle_samples: u32,
}

impl Watchdog {
    pub(super) fn new() -> Watchdog {
        Watchdog { sampled_at: Instant::now(), initial_cpu_ticks: None, idle_samples: 0 }
    }

    /// Notes that the node has sent records. It may have been idle only because its pipe was full.
    pub(super) fn note_output(&mut self) {
        self.idle_samples = 0;
    }

    /// Fails if the processes of `group` have used too much CPU time, or have been idle in too many
    /// samples. Call this at least every `SAMPLE_INTERVAL` during a turn.
    pub(super) fn check(&mut self, group: Pid) -> Result<(), HangReason> {
        // A socket timeout can expire slightly early, which must not skip a sample.
        if self.sampled_at.elapsed() < SAMPLE_INTERVAL * 9 / 10 {
            return Ok(());
        }
        self.sampled_at = Instant::now();
        let processes = group_members(group);

        let cpu_ticks: u64 = processes.iter().map(|process| process.ticks).sum();
        let first_ticks = *self.initial_cpu_ticks.get_or_insert(cpu_ticks);
        if cpu_ticks.saturating_sub(first_ticks) > MAX_TICKS {
            return Err(HangReason::Spinning);
        }

        let threads: Vec<ProcStat> = processes.iter().flat_map(ProcStat::threads).collect();
        if !threads.iter().any(ProcStat::is_active) {
            self.idle_samples += 1;
        }
        if self.idle_samples >= MAX_IDLE_SAMPLES {
            return Err(HangReason::Blocked(wait_channels(&threads)));
        }
        Ok(())
    }
}

/// Returns true if a process of the group may still hold files or locks.
pub(super) fn has_live_members(group: Pid) -> bool {
    // The main thread becomes a zombie before the other threads have exited.
    group_members(group).iter().flat_map(ProcStat::threads).any(|thread| !thread.has_exited())
}

/// Lists the kernel functions in which the threads sleep.
fn wait_channels(threads: &[ProcStat]) -> String {
    let names: BTreeSet<String> = threads
        .iter()
        .filter_map(|thread| fs::read_to_string(thread.path.join("wchan")).ok())
        .filter(|name| name != "0")
        .collect();
    let list = Vec::from_iter(names).join(", ");
    if list.is_empty() { "unknown".to_owned() } else { list }
}

/// The `stat` file of a process or thread.
struct ProcStat {
    path: PathBuf,
    pid: i32,
    state: char,
    group: i32,
    /// The CPU time, including that of reaped children.
    ticks: u64,
}

impl ProcStat {
    /// Parses the `stat` file of a process or thread in /proc. Returns `None` for other entries.
    fn read(entry: &fs::DirEntry) -> Option<ProcStat> {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let text = fs::read(entry.path().join("stat")).ok()?;
        let text = String::from_utf8_lossy(&text);

        // The command name in parentheses can contain any character.
        let (_, after_name) = text.rsplit_once(") ")?;
        let fields: Vec<&str> = after_name.split(' ').collect();
        let [state, _parent, group, ..] = fields[..] else { return None };
        // `utime`, `stime`, `cutime` and `cstime` in proc(5).
        let cpu_times = fields.get(11..15)?;

        Some(ProcStat {
            path: entry.path(),
            pid,
            state: state.chars().next()?,
            group: group.parse().ok()?,
            ticks: cpu_times.iter().filter_map(|ticks| ticks.parse::<u64>().ok()).sum(),
        })
    }

    fn threads(&self) -> Vec<ProcStat> {
        stats(&self.path.join("task"))
    }

    /// Returns true if the thread is running, waiting for the disk, or stopped by a debugger.
    fn is_active(&self) -> bool {
        matches!(self.state, 'R' | 'D' | 't')
    }

    fn has_exited(&self) -> bool {
        matches!(self.state, 'Z' | 'X')
    }
}

/// Returns the processes of a group, except for its leader, which is the guard.
fn group_members(group: Pid) -> Vec<ProcStat> {
    let mut all = stats(Path::new("/proc"));
    all.retain(|process| process.group == group.as_raw_pid() && process.pid != process.group);
    all
}

fn stats(directory: &Path) -> Vec<ProcStat> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    entries.flatten().filter_map(|entry| ProcStat::read(&entry)).collect()
}
