//! Writes files through a temporary file, so that a failure leaves the old contents intact.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use tempfile::NamedTempFile;

/// Replaces a file atomically, whatever it contains.
pub fn replace(
    path: &Path,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let new = create_temp_file(path)?;
    write_buffered(new.as_file(), write)?;
    if let Ok(old) = fs::metadata(path) {
        new.as_file().set_permissions(old.permissions())?;
    }
    match new.persist(path) {
        Ok(_) => Ok(()),
        // Renaming fails if the target is bind-mounted into a container, so fall back to copying.
        Err(failure) if failure.error.kind() == io::ErrorKind::ResourceBusy => {
            fs::copy(failure.file.path(), path).map(drop)
        }
        Err(failure) => Err(failure.error),
    }
}

/// Moves a file or directory. Fails instead of replacing anything at `to`.
pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    match fs::symlink_metadata(to) {
        Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
        Err(_) => fs::rename(from, to),
    }
}

pub fn write_buffered(
    file: &File,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let mut file = BufWriter::new(file);
    write(&mut file)?;
    file.flush()
}

/// Creates a temporary file in the directory of `path`, with the permissions of an ordinary new file.
pub fn create_temp_file(path: &Path) -> io::Result<NamedTempFile> {
    let directory = path.parent().unwrap_or(Path::new(""));
    tempfile::Builder::new().prefix(".sim-").make_in(directory, |path| File::create_new(path))
}
