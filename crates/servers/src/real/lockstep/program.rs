//! A server program that is known to run on virtual time.

use std::fs::File;
use std::io::Read as _;
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::real::RealError;
use crate::real::group::GuardedDirectory;
use crate::real::lockstep::LockstepError;
use crate::real::lockstep::process::{PreloadedProcess, install_library};
use crate::real::lockstep::protocol::{DriverRecord, NodeRecord};
use crate::real::program::ServerProgram;
use crate::real::server::OUTPUT_FILE;
use sim_engine::world::fingerprint::Fingerprint;
use sim_store::time::Time;

/// A server prints its version within a few turns. A program that needs more is not a server.
const MAX_TURNS: u32 = 1_000;
const MAX_OUTPUT: u64 = 4096;
/// Keeps a program that prints without end from filling the disk.
const MAX_FILE_SIZE: u64 = 16 << 20;

/// A checked program and a copy of the library. Clones are cheap, and can be shared between threads.
#[derive(Debug, Clone)]
pub struct ProbedProgram(Arc<Installed>);

#[derive(Debug)]
struct Installed {
    server: ServerProgram,
    version_line: String,
    /// The name of the library in `LD_PRELOAD`, which may refer to `_library_file`.
    library: PathBuf,
    _library_file: File,
    _directory: GuardedDirectory,
}

impl ProbedProgram {
    /// Checks that a program is a server and loads the library, by running it with `--version`.
    /// Without the library, a server would open real ports. The path must not come from a scenario.
    ///
    /// # Errors
    /// Fails if the program is not a server, or cannot run on virtual time.
    pub fn probe(path: &Path) -> Result<ProbedProgram, LockstepError> {
        let directory = GuardedDirectory::new()?;
        let installed = install_library(directory.path())?;
        let library_file =
            File::open(&installed).map_err(RealError::refused("open the preloaded library"))?;
        let library = preload_name(installed, &library_file);
        let (server, version_line) =
            probe(path, &library, directory.path()).map_err(|error| match error {
                LockstepError::Hung { program, hang, .. } => {
                    LockstepError::NoVersion { program, hang }
                }
                other => other,
            })?;
        Ok(ProbedProgram(Arc::new(Installed {
            server,
            version_line,
            library,
            _library_file: library_file,
            _directory: directory,
        })))
    }

    #[must_use]
    pub fn server(&self) -> &ServerProgram {
        &self.0.server
    }

    /// Returns the line that the program prints for `--version`.
    #[must_use]
    pub fn version_line(&self) -> &str {
        &self.0.version_line
    }

    /// Returns a hash of the version line and of the file. The line has a build ID, which also
    /// covers the server behind a wrapper script, but a reproducible build keeps it after a patch.
    #[must_use]
    pub fn hash(&self) -> u64 {
        let mut hash = Fingerprint::default();
        hash.absorb_bytes(self.version_line().as_bytes());
        hash.absorb_bytes(&std::fs::read(&self.server().path).unwrap_or_default());
        hash.value()
    }

    pub(super) fn library(&self) -> &Path {
        &self.0.library
    }
}

/// Returns a name for an open file that works in `LD_PRELOAD`. The dynamic loader splits that
/// variable at spaces and colons, and has no way to escape them.
fn preload_name(path: PathBuf, file: &File) -> PathBuf {
    if !path.to_string_lossy().contains([' ', ':']) {
        return path;
    }
    // The size of the environment decides the server's stack addresses, so pad to a fixed length.
    let name = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
    format!("{name:/>32}").into()
}

fn probe(
    program: &Path,
    library: &Path,
    directory: &Path,
) -> Result<(ServerProgram, String), LockstepError> {
    if is_statically_linked(program) == Some(true) {
        return Err(LockstepError::StaticallyLinked(program.to_owned()));
    }
    let arguments = ["--version".to_owned()];
    let mut process = PreloadedProcess::spawn(program, &arguments, library, directory, Time::ZERO)?;
    process.limit_file_size(MAX_FILE_SIZE);
    let is_preloaded = process.handshake()?;
    if !is_preloaded || runs_to_exit(&mut process)? {
        process.exit_status()?;
    }
    drop(process);

    let mut output = Vec::new();
    File::open(directory.join(OUTPUT_FILE))
        .and_then(|file| file.take(MAX_OUTPUT).read_to_end(&mut output))
        .map_err(RealError::refused("read the output of `--version`"))?;
    let output = String::from_utf8_lossy(&output);
    // Warnings from a wrapper script or the dynamic loader may precede the version.
    let parse = |text: &str| {
        ServerProgram::from_version_text(program, text).map(|it| (it, text.to_owned()))
    };
    let server =
        output.lines().find_map(|line| parse(line).ok()).map_or_else(|| parse(&output), Ok)?;
    if is_preloaded { Ok(server) } else { Err(LockstepError::NotPreloaded(program.to_owned())) }
}

fn runs_to_exit(process: &mut PreloadedProcess) -> Result<bool, LockstepError> {
    let (mut batch, mut now) = (Vec::new(), Time::ZERO);
    DriverRecord::Start { pid: 2, random: 0, ip: Ipv4Addr::LOCALHOST.into() }.write(&mut batch);
    for _ in 0..MAX_TURNS {
        DriverRecord::Resume { now, wall_offset: 0, is_peek: false }.write(&mut batch);
        process.begin_turn(now, &std::mem::take(&mut batch))?;
        match process.receive(&mut Fingerprint::default())? {
            None => return Ok(true),
            Some(NodeRecord::Wait { deadline: Some(at), busy_until }) => now = at.max(busy_until),
            Some(_) => break,
        }
    }
    Ok(false)
}

/// Returns whether a 64-bit ELF file lacks an interpreter, or `None` for any other file.
fn is_statically_linked(program: &Path) -> Option<bool> {
    const PT_INTERP: u32 = 3;
    fn read<const N: usize>(file: &File, at: u64) -> Option<[u8; N]> {
        let mut bytes = [0; N];
        file.read_exact_at(&mut bytes, at).ok().map(|()| bytes)
    }
    // Opening a FIFO would block.
    let file = program.is_file().then(|| File::open(program))?.ok()?;
    if read(&file, 0)? != *b"\x7fELF\x02" {
        return None;
    }
    let table = u64::from_ne_bytes(read(&file, 32)?);
    let (size, count) =
        (u16::from_ne_bytes(read(&file, 54)?), u16::from_ne_bytes(read(&file, 56)?));
    for index in 0..u64::from(count) {
        let kind = read(&file, table.checked_add(index * u64::from(size))?)?;
        if u32::from_ne_bytes(kind) == PT_INTERP {
            return Some(false);
        }
    }
    Some(true)
}
