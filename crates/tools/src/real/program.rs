//! Which server a program is.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::real::{GLANCE, RealError};

/// A program that does not say its version in this time is no server.
const PATIENCE: Duration = Duration::from_secs(5);

/// A program that serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerProgram {
    /// Where it is.
    pub path: PathBuf,
    /// Whose it is.
    pub brand: Brand,
    /// Its version, `8.2.3`.
    pub version: String,
}

/// Whose a server is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Brand {
    /// Redis.
    Redis,
    /// Valkey.
    Valkey,
}

impl fmt::Display for ServerProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let brand = match self.brand {
            Brand::Redis => "Redis",
            Brand::Valkey => "Valkey",
        };
        write!(f, "{brand} {}", self.version)
    }
}

impl ServerProgram {
    /// Asks a program which server it is.
    ///
    /// # Errors
    /// If it cannot be run, or is none.
    pub fn ask(path: &Path) -> Result<ServerProgram, RealError> {
        let says = version_text(path)?;
        let first = says.lines().next().unwrap_or_default().trim();
        let brand = [("Redis server", Brand::Redis), ("Valkey server", Brand::Valkey)];
        let brand = brand.into_iter().find(|(begin, _)| first.starts_with(begin));
        let version = first.split_whitespace().find_map(|word| word.strip_prefix("v="));
        match (brand, version) {
            (Some((_, brand)), Some(version)) => {
                Ok(ServerProgram { path: path.to_owned(), brand, version: version.to_owned() })
            }
            _ => {
                let says = first.chars().take(80).collect();
                Err(RealError::NoServer { program: path.to_owned(), says })
            }
        }
    }

    /// The client that lies beside the server.
    #[must_use]
    pub fn client(&self) -> Option<PathBuf> {
        let names = ["redis-cli", "valkey-cli"];
        names.iter().map(|name| self.path.with_file_name(name)).find(|path| path.is_file())
    }
}

/// What a program prints when it is asked for its version.
fn version_text(path: &Path) -> Result<String, RealError> {
    let cannot = |cause| RealError::CannotRun { program: path.to_owned(), cause };
    let mut child = Command::new(path)
        .arg("--version")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(cannot)?;
    let begin = Instant::now();
    while child.try_wait().map_err(cannot)?.is_none() {
        if begin.elapsed() > PATIENCE {
            let _ = child.kill();
            let _ = child.wait();
            return Err(RealError::NoServer { program: path.to_owned(), says: String::new() });
        }
        std::thread::sleep(GLANCE);
    }
    let output = child.wait_with_output().map_err(cannot)?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_program_is_no_server() {
        let error = ServerProgram::ask(Path::new("/bin/echo")).unwrap_err();
        assert!(matches!(error, RealError::NoServer { .. }), "{error}");
        let error = ServerProgram::ask(Path::new("/no/such/redis-server")).unwrap_err();
        assert!(matches!(error, RealError::CannotRun { .. }), "{error}");
    }
}
