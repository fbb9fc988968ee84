//! The directory tree on the machine that runs redis-cli. It is a fixed set of standard Unix
//! directories.

/// The existing directories in sorted order, excluding the root.
const DIRECTORIES: [&str; 9] =
    ["/home", "/media", "/mnt", "/opt", "/root", "/srv", "/tmp", "/var", "/var/tmp"];

const WORKING_DIRECTORY: &str = "/root";

/// Checks that a file can be created at `path`, returning the OS error message if not.
pub(super) fn create(path: &str) -> Result<(), String> {
    let (directory, name) = path.rsplit_once('/').map_or((".", path), |(directory, name)| {
        // The parent of `/name` is the root.
        (if directory.is_empty() { "/" } else { directory }, name)
    });
    if path.is_empty() || !exists(directory) {
        return Err("No such file or directory".to_owned());
    }
    match name {
        "" | "." | ".." => Err("Is a directory".to_owned()),
        _ if exists(path) => Err("Is a directory".to_owned()),
        _ => Ok(()),
    }
}

/// Returns true if every component of `path` is an existing directory.
fn exists(path: &str) -> bool {
    let mut at = if path.starts_with('/') { String::new() } else { WORKING_DIRECTORY.to_owned() };
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => at.truncate(at.rfind('/').unwrap_or(0)),
            _ => at.extend(["/", name]),
        }
        if !at.is_empty() && DIRECTORIES.binary_search(&at.as_str()).is_err() {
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
