//! The directory tree on the machine that runs redis-cli. It is a fixed set of standard Unix
//! directories.

/// The existing directories in sorted order, excluding the root.
const DIRECTORIES: [&str; 9] =
    ["/home", "/media", "/mnt", "/opt", "/root", "/srv", "/tmp", "/var", "/var/tmp"];

const WORKING_DIRECTORY: &str = "/root";

/// Checks that a file can be created at `path`, returning the OS error message if not.
pub(super) fn create(path: &str) -> Result<(), String> {
    let (directory, name) = match path.rsplit_once('/') {
        None => (".", path),
        Some(("", name)) => ("/", name),
        Some(parts) => parts,
    };

    if path.is_empty() || !exists(directory) {
        return Err("No such file or directory".to_owned());
    }
    if matches!(name, "" | "." | "..") || exists(path) {
        return Err("Is a directory".to_owned());
    }
    Ok(())
}

/// Returns true if every component of `path` is an existing directory.
fn exists(path: &str) -> bool {
    // The empty string stands for the root.
    let mut current =
        if path.starts_with('/') { String::new() } else { WORKING_DIRECTORY.to_owned() };
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => current.truncate(current.rfind('/').unwrap_or(0)),
            _ => current.extend(["/", name]),
        }
        if !current.is_empty() && DIRECTORIES.binary_search(&current.as_str()).is_err() {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn create_requires_existing_directory() {
        for path in ["x", "./x", "/x", "/tmp/x", "/tmp//x", "/var/../tmp/x", "../home/x", "../../x"]
        {
            assert_eq!(create(path), Ok(()), "{path}");
        }
        for path in ["", "backups/x", "/nonexistent/x", "/tmp/backups/x", "/nonexistent/../tmp/x"] {
            assert_eq!(create(path), Err("No such file or directory".to_owned()), "{path}");
        }
        for path in ["/", "/tmp", "/tmp/", ".", ".."] {
            assert_eq!(create(path), Err("Is a directory".to_owned()), "{path}");
        }
    }

    #[test]
    fn listed_directories_exist() {
        assert!(DIRECTORIES.is_sorted());
        assert!(DIRECTORIES.iter().all(|directory| exists(directory)) && exists(WORKING_DIRECTORY));
    }
}
