//! Detects the product and version of a server executable.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::process::{POLL_INTERVAL, RealServerError};
use sim_core::Release;

/// How long to wait for `--version` before concluding that the program is not a server.
const VERSION_TIMEOUT: Duration = Duration::from_secs(5);

/// A `redis-server` or `valkey-server` executable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerProgram {
    pub(crate) path: PathBuf,
    pub(crate) product: ServerProduct,
    /// The version number, such as `8.2.3`.
    pub(crate) version: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerProduct {
    Redis,
    Valkey,
}

impl fmt::Display for ServerProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let brand = match self.product {
            ServerProduct::Redis => "Redis",
            ServerProduct::Valkey => "Valkey",
        };
        write!(f, "{brand} {}", self.version)
    }
}

impl ServerProgram {
    /// Identifies a server by running it with `--version`.
    ///
    /// # Errors
    /// Fails if the program cannot be run, or is neither Redis nor Valkey.
    pub(crate) fn detect(path: &Path) -> Result<ServerProgram, RealServerError> {
        ServerProgram::from_version_text(path, &version_text(path)?)
    }

    /// Identifies a server by the output of `--version`.
    pub(super) fn from_version_text(
        path: &Path,
        output: &str,
    ) -> Result<ServerProgram, RealServerError> {
        let first_line = output.lines().next().unwrap_or_default().trim();
        let product = if first_line.starts_with("Redis server") {
            Some(ServerProduct::Redis)
        } else if first_line.starts_with("Valkey server") {
            Some(ServerProduct::Valkey)
        } else if first_line.starts_with("Server v=7.2.") {
            // Valkey 7.2 does not print its name.
            Some(ServerProduct::Valkey)
        } else {
            None
        };
        let version = first_line.split_whitespace().find_map(|word| word.strip_prefix("v="));

        let Some((product, version)) = product.zip(version) else {
            let excerpt = first_line.chars().take(80).collect();
            return Err(RealServerError::NotAServer {
                program: path.to_owned(),
                version_output: excerpt,
            });
        };
        Ok(ServerProgram { path: path.to_owned(), product, version: version.to_owned() })
    }

    /// Returns the program's release. Unstable builds call themselves 255.255.255, so a number that
    /// cannot be read also counts as the highest.
    pub(crate) fn release(&self) -> Release {
        let mut numbers = [u8::MAX; 3];
        for (number, text) in numbers.iter_mut().zip(self.version.split(['.', '-'])) {
            *number = text.parse().unwrap_or(u8::MAX);
        }

        let [major, minor, patch] = numbers;
        match self.product {
            ServerProduct::Redis => Release::Redis(major, minor, patch),
            ServerProduct::Valkey => Release::Valkey(major, minor, patch),
        }
    }

    /// Returns the `redis-cli` or `valkey-cli` in the same directory as the server, if any.
    #[must_use]
    pub(crate) fn client(&self) -> Option<PathBuf> {
        let names = ["redis-cli", "valkey-cli"];
        names.iter().map(|name| self.path.with_file_name(name)).find(|path| path.is_file())
    }
}

/// Returns the output of `--version`.
fn version_text(path: &Path) -> Result<String, RealServerError> {
    let cannot_run = RealServerError::cannot_run(path);
    let mut child = Command::new(path)
        .arg("--version")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(cannot_run)?;

    // A program that is not a server may never exit.
    let started = Instant::now();
    while child.try_wait().map_err(cannot_run)?.is_none() {
        if started.elapsed() > VERSION_TIMEOUT {
            let _ = child.kill();
            let _ = child.wait();
            return Err(RealServerError::NotAServer {
                program: path.to_owned(),
                version_output: String::new(),
            });
        }
        std::thread::sleep(POLL_INTERVAL);
    }

    let output = child.wait_with_output().map_err(cannot_run)?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valkey_7_2_is_identified_without_its_name() {
        let output = "Server v=7.2.7 sha=00000000:0 malloc=libc bits=64 build=e0c8f8ec26e54a3";
        let program = ServerProgram::from_version_text(Path::new("server"), output).unwrap();
        assert_eq!(program.to_string(), "Valkey 7.2.7");
    }

    #[test]
    fn other_programs_are_rejected() {
        let error = ServerProgram::detect(Path::new("/bin/echo")).unwrap_err();
        std::assert_matches!(error, RealServerError::NotAServer { .. });
        let error = ServerProgram::detect(Path::new("/no/such/redis-server")).unwrap_err();
        std::assert_matches!(error, RealServerError::CannotRun { .. });
    }
}
