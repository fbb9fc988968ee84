//! Expands glob patterns such as `include conf.d/*.conf`, which Redis supports since 7.0.

use sim_core::text::glob;

/// Lists a directory, as described for [`Files`](crate::Files).
type ListDirectory<'a> = &'a mut dyn FnMut(&str) -> Result<Vec<u8>, String>;

/// Returns true if `name` contains glob characters.
pub(super) fn is_pattern(name: &str) -> bool {
    name.contains(['*', '?', '['])
}

/// Returns the files that match `pattern`, sorted by name. The result may be empty.
pub(super) fn matching_files(
    pattern: &str,
    files: ListDirectory<'_>,
) -> Result<Vec<String>, String> {
    // Start in the directory before the first wildcard.
    let mut components = pattern.split('/').peekable();
    let mut base = String::new();
    while let Some(component) = components.next_if(|component| !is_pattern(component)) {
        base.push_str(component);
        base.push('/');
    }

    // Descend one level per component. The last one matches files, the others directories.
    let mut paths = vec![base];
    while let Some(component) = components.next() {
        let wants_directory = components.peek().is_some();
        let mut matches = Vec::new();
        for directory in &paths {
            for entry in entries(directory, files)? {
                let is_directory = entry.ends_with('/');
                let name = entry.strip_suffix('/').unwrap_or(&entry);
                if is_directory == wants_directory && matches_glob(component, name) {
                    matches.push(format!("{directory}{entry}"));
                }
            }
        }
        paths = matches;
    }
    Ok(paths)
}

/// Returns the entries of a directory, sorted by name.
fn entries(directory: &str, files: ListDirectory<'_>) -> Result<Vec<String>, String> {
    let listed = files(if directory.is_empty() { "./" } else { directory })?;
    let mut names: Vec<String> =
        String::from_utf8_lossy(&listed).lines().map(str::to_owned).collect();
    names.sort_unstable();
    Ok(names)
}

/// Matches a name against a shell glob. As in a shell, `*` does not match hidden files.
fn matches_glob(pattern: &str, name: &str) -> bool {
    let is_shown = !name.starts_with('.') || pattern.starts_with('.');
    is_shown && glob::matches(pattern.replace("[!", "[^").as_bytes(), name.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(pattern: &str) -> Vec<String> {
        let mut files = |name: &str| match name {
            "./" => Ok(b"redis.conf\nconf.d/\nmore.d/\n".to_vec()),
            "conf.d/" => Ok(b"20-b.conf\n.hidden.conf\n10-a.conf\nold/\nnotes.txt\n".to_vec()),
            "more.d/" => Ok(b"30-c.conf\n".to_vec()),
            "/etc/redis/" => Ok(b"a.conf\n".to_vec()),
            "nowhere/" => Ok(Vec::new()),
            _ => Err(format!("unexpected read of {name}")),
        };
        matching_files(pattern, &mut files).unwrap()
    }

    #[test]
    fn globs_match_in_name_order() {
        assert_eq!(found("conf.d/*.conf"), ["conf.d/10-a.conf", "conf.d/20-b.conf"]);
        assert_eq!(found("conf.d/[!1]*.conf"), ["conf.d/20-b.conf"]);
        assert_eq!(found("conf.d/.*"), ["conf.d/.hidden.conf"]);
        assert_eq!(found("*.d/?0-[bc].conf"), ["conf.d/20-b.conf", "more.d/30-c.conf"]);
        assert_eq!(found("*/30-c.conf"), ["more.d/30-c.conf"]);
        assert_eq!(found("/etc/redis/*"), ["/etc/redis/a.conf"]);
        assert_eq!(found("nowhere/*"), [""; 0]);
    }
}
