//! Finds out whether the host has memory left for this process.
//!
//! Linux grants allocations that it cannot back, and later kills the process. A trial allocation
//! therefore only detects `ulimit`, and the free memory has to be read as well.

use std::fs;
use std::path::Path;

/// Returns false if the process cannot use `bytes` more than it does now.
pub(super) fn has_room_for(bytes: u64) -> bool {
    available_bytes(Path::new("/")).is_none_or(|available| bytes <= available)
        && can_allocate(bytes)
}

/// Returns the size of the process's resident set, if it is known.
pub(super) fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    Some(field(&status, "VmRSS:")? * 1_024)
}

fn can_allocate(bytes: u64) -> bool {
    let Ok(bytes) = usize::try_from(bytes) else { return false };
    let mut trial = Vec::<u8>::new();
    let is_granted = trial.try_reserve_exact(bytes).is_ok();
    // The optimizer may otherwise remove the allocation and assume that it succeeds.
    std::hint::black_box(&mut trial);
    is_granted
}

/// Returns the bytes that the machine and the process's cgroups (v2) have left.
fn available_bytes(root: &Path) -> Option<u64> {
    let machine = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let mut bytes = (field(&machine, "MemAvailable:")? + field(&machine, "SwapFree:")?) * 1_024;

    let cgroups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let cgroup = cgroups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    for ancestor in Path::new(cgroup).ancestors() {
        if let Some(left) = cgroup_available_bytes(&root.join("sys/fs/cgroup").join(ancestor)) {
            bytes = bytes.min(left);
        }
    }
    Some(bytes)
}

fn cgroup_available_bytes(directory: &Path) -> Option<u64> {
    let limit: u64 = fs::read_to_string(directory.join("memory.max")).ok()?.trim().parse().ok()?;
    // The kernel reclaims the page cache, so only anonymous memory counts.
    let used = field(&fs::read_to_string(directory.join("memory.stat")).ok()?, "anon ")?;
    Some(limit.saturating_sub(used))
}

fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tightest_limit_applies() {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        assert_eq!(available_bytes(root.path()), None);

        write("proc/meminfo", "MemFree: 1 kB\nMemAvailable:   90 kB\nSwapFree: 10 kB\n");
        write("proc/self/cgroup", "0::/pod/app\n");
        write("sys/fs/cgroup/pod/app/memory.max", "max\n");
        assert_eq!(available_bytes(root.path()), Some(102_400));

        write("sys/fs/cgroup/pod/memory.max", "5000\n");
        write("sys/fs/cgroup/pod/memory.stat", "anon_thp 7\nanon 2000\nfile 2900\n");
        assert_eq!(available_bytes(root.path()), Some(3_000));
    }
}
