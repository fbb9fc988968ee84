//! Files that the driver shares with a server. They are in memory, so neither the name, the mount
//! options nor the free space of the temporary directory affects them.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::PathBuf;

use rustix::fs::{MemfdFlags, memfd_create};

use crate::process::RealServerError;

pub(super) fn memory_file(name: &str) -> Result<File, RealServerError> {
    let descriptor = memfd_create(name, MemfdFlags::CLOEXEC).map_err(io::Error::from);
    descriptor
        .map(File::from)
        .map_err(RealServerError::system_call("create a file with `memfd_create`"))
}

/// Returns a path by which a child process can open a file, for as long as it is open here.
pub(super) fn shared_path(file: &impl AsRawFd) -> Result<PathBuf, RealServerError> {
    // This differs from the process ID if /proc belongs to another PID namespace.
    let process =
        fs::read_link("/proc/self").map_err(RealServerError::system_call("read /proc/self"))?;
    let path = format!("/proc/{}/fd/{}", process.display(), file.as_raw_fd());

    // The size of the environment decides the server's stack addresses, so pad to a fixed length.
    Ok(format!("{path:/>32}").into())
}
