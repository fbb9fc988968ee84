//! A server program that is known to run on virtual time.

use std::fs::File;
use std::net::Ipv4Addr;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::process::group::GuardedDirectory;
use crate::process::lockstep::LockstepError;
use crate::process::lockstep::host::prepare_limits;
use crate::process::lockstep::memory_file::shared_path;
use crate::process::lockstep::process::{PreloadedProcess, install_library};
use crate::process::lockstep::protocol::{DriverRecord, NodeRecord};
use crate::process::program::ServerProgram;
use crate::process::{RealServerError, bus_protection};
use sim_core::Time;
use sim_engine::Fingerprint;

/// A server prints its version within a few turns. A program that needs more is not a server.
const MAX_TURNS: u32 = 1_000;
const MAX_OUTPUT: usize = 4096;
/// Keeps a program that prints without end from filling the memory.
const MAX_FILE_SIZE: u64 = 16 << 20;

/// A checked program and a copy of the library. Clones are cheap, and can be shared between threads.
#[derive(Debug, Clone)]
pub struct ProbedProgram(Arc<InstalledProgram>);

#[derive(Debug)]
struct InstalledProgram {
    server: ServerProgram,
    version_line: String,
    has_bus_protection: bool,
    /// The name of the library in `LD_PRELOAD`, which refers to `_library_file`.
    library: PathBuf,
    _library_file: File,
}

impl ProbedProgram {
    /// Checks that a program is a server and loads the library, by running it with `--version`.
    /// Without the library, a server would open real ports. The path must not come from a scenario.
    /// This also sets the soft limits on open files and stack size, which servers inherit.
    ///
    /// # Errors
    /// Fails if the program is not a server, or cannot run on virtual time.
    pub fn probe(path: &Path) -> Result<ProbedProgram, LockstepError> {
        prepare_limits()?;
        let directory = GuardedDirectory::new()?;
        let library_file = install_library()?;
        let library = shared_path(&library_file)?;

        let (server, version_line) = match identify_server(path, &library, directory.path()) {
            Ok(identified) => identified,
            Err(LockstepError::Hung { program, hang, .. }) => {
                return Err(LockstepError::NoVersion { program, hang });
            }
            Err(error) => return Err(error),
        };

        let has_bus_protection = bus_protection::is_default(&server)?;

        Ok(ProbedProgram(Arc::new(InstalledProgram {
            server,
            version_line,
            has_bus_protection,
            library,
            _library_file: library_file,
        })))
    }

    #[must_use]
    pub(crate) fn server(&self) -> &ServerProgram {
        &self.0.server
    }

    /// Returns the line that the program prints for `--version`.
    #[must_use]
    pub(crate) fn version_line(&self) -> &str {
        &self.0.version_line
    }

    /// Returns a hash of the version line and of the file. The line has a build ID, which also
    /// covers the server behind a wrapper script, but a reproducible build keeps it after a patch.
    #[must_use]
    pub(crate) fn hash(&self) -> u64 {
        let mut hash = Fingerprint::default();
        hash.mix_bytes(self.version_line().as_bytes());
        hash.mix_bytes(&std::fs::read(&self.server().path).unwrap_or_default());
        hash.value()
    }

    /// Returns true if the program refuses to start a cluster node without TLS by default.
    pub(crate) fn has_bus_protection(&self) -> bool {
        self.0.has_bus_protection
    }

    pub(super) fn library(&self) -> &Path {
        &self.0.library
    }

    /// Fails unless `clock` names a monotonic clock that the library replaces.
    pub(super) fn check_clock(&self, clock: &str) -> Result<(), LockstepError> {
        if clock.starts_with("POSIX") {
            return Ok(());
        }
        let program = self.server().path.clone();
        Err(LockstepError::HardwareClock { program, clock: clock.to_owned() })
    }

    /// Returns the error for a feature that the program needs and virtual time lacks.
    pub(super) fn unsupported_error(&self, feature: String) -> LockstepError {
        LockstepError::Unsupported { program: self.server().path.clone(), feature }
    }
}

/// Runs a program with `--version`, and returns the server that it identifies and its version line.
fn identify_server(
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
    let is_preloaded = process.handshake(library)?;
    // Without the library, the program has already run to its end.
    let has_exited = if is_preloaded { run_to_exit(&mut process)? } else { true };
    if has_exited {
        // Wait for the process to end. Only its output matters, not its status.
        process.exit_status()?;
    }

    // If the program is not a server at all, report that instead of the missing library.
    let identified = parse_version(program, &process.output()?)?;
    if !is_preloaded {
        return Err(LockstepError::NotPreloaded(program.to_owned()));
    }
    Ok(identified)
}

/// Parses the output of `--version`.
fn parse_version(
    program: &Path,
    output: &[u8],
) -> Result<(ServerProgram, String), RealServerError> {
    let output = String::from_utf8_lossy(&output[..output.len().min(MAX_OUTPUT)]);

    // Warnings from a wrapper script or the dynamic loader may precede the version.
    let version_line = output
        .lines()
        .find(|line| ServerProgram::from_version_text(program, line).is_ok())
        .unwrap_or(&output);
    let server = ServerProgram::from_version_text(program, version_line)?;
    Ok((server, version_line.to_owned()))
}

/// Gives a process turns, and returns true once it has exited. Returns false if it makes any call
/// other than a timed wait, or is still running after `MAX_TURNS`.
fn run_to_exit(process: &mut PreloadedProcess) -> Result<bool, LockstepError> {
    let mut batch = Vec::new();
    DriverRecord::Start { pid: 2, random: 0, ip: Ipv4Addr::LOCALHOST.into() }.write(&mut batch);

    let mut now = Time::ZERO;
    for _ in 0..MAX_TURNS {
        DriverRecord::Resume { now, wall_offset: 0, is_peek: false }.write(&mut batch);
        process.begin_turn(now, &batch)?;
        batch.clear();

        match process.receive(&mut Fingerprint::default())? {
            None => return Ok(true),
            Some(NodeRecord::Wait { deadline: Some(deadline), busy_until }) => {
                now = deadline.max(busy_until);
            }
            Some(NodeRecord::ResourceExhausted(problem)) => return Err(problem.into()),
            Some(_) => break,
        }
    }
    Ok(false)
}

/// Returns whether a 64-bit ELF file lacks an interpreter, or `None` for any other file.
fn is_statically_linked(program: &Path) -> Option<bool> {
    const ELF64_MAGIC: [u8; 5] = *b"\x7fELF\x02";
    // The offsets of the ELF header's fields that describe the table of program headers.
    const E_PHOFF: u64 = 32;
    const E_PHENTSIZE: u64 = 54;
    const E_PHNUM: u64 = 56;
    // The type of the program header that names the dynamic loader.
    const PT_INTERP: u32 = 3;

    // Opening a FIFO would block.
    if !program.is_file() {
        return None;
    }
    let file = File::open(program).ok()?;
    if read_bytes(&file, 0)? != ELF64_MAGIC {
        return None;
    }

    let table_offset = u64::from_ne_bytes(read_bytes(&file, E_PHOFF)?);
    let entry_size = u16::from_ne_bytes(read_bytes(&file, E_PHENTSIZE)?);
    let entry_count = u16::from_ne_bytes(read_bytes(&file, E_PHNUM)?);
    for index in 0..u64::from(entry_count) {
        let entry_offset = table_offset.checked_add(index * u64::from(entry_size))?;
        let entry_type = u32::from_ne_bytes(read_bytes(&file, entry_offset)?);
        if entry_type == PT_INTERP {
            return Some(false);
        }
    }
    Some(true)
}

fn read_bytes<const N: usize>(file: &File, offset: u64) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact_at(&mut bytes, offset).ok()?;
    Some(bytes)
}
