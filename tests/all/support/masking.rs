//! Normalises output so that two clusters can be compared.

/// Replaces node IDs with `<id>`, and abbreviated ones with `<id8>`.
#[cfg(unix)]
pub fn ids(text: &str) -> String {
    let mut masked = String::new();
    let mut word = String::new();
    for c in text.chars().chain(['\n']) {
        if c.is_ascii_hexdigit() {
            word.push(c);
            continue;
        }
        match word.len() {
            40 => masked.push_str("<id>"),
            8 if c == '.' => masked.push_str("<id8>"),
            _ => masked.push_str(&word),
        }
        word.clear();
        masked.push(c);
    }
    masked.pop();
    masked
}

/// Sorts each run of consecutive lines that start with a server address or `Migrating`. Blank lines
/// stay attached to the preceding line.
pub fn sort_by_address(text: &str) -> String {
    let mut sorted = String::new();
    let mut group: Vec<String> = Vec::new();
    for line in text.split_inclusive('\n').chain([""]) {
        let of_server = line.strip_prefix("*** New timeout set for ").unwrap_or(line);
        if of_server.starts_with("127.0.0.") || line.starts_with("Migrating ") {
            group.push(line.to_owned());
        } else if line == "\n"
            && let Some(before) = group.last_mut()
        {
            before.push('\n');
        } else {
            group.sort_unstable();
            sorted.extend(group.drain(..));
            sorted.push_str(line);
        }
    }
    sorted
}

/// Sorts the `M: …` and `S: …` entries of each node list, since real servers list nodes in an
/// arbitrary order.
pub fn sort_listings(text: &str) -> String {
    let mut sorted = String::new();
    let mut listing: Vec<String> = Vec::new();
    for line in text.split_inclusive('\n') {
        if line.starts_with("M: ") || line.starts_with("S: ") {
            listing.push(line.to_owned());
        } else if line.starts_with("   ")
            && let Some(node) = listing.last_mut()
        {
            node.push_str(line);
        } else {
            flush(&mut listing, &mut sorted);
            sorted.push_str(line);
        }
    }
    flush(&mut listing, &mut sorted);
    sorted
}

fn flush(listing: &mut Vec<String>, text: &mut String) {
    // Sort by address, because node IDs differ between clusters.
    listing.sort_by_key(|node| node.split_whitespace().nth(2).map(str::to_owned));
    text.extend(listing.drain(..));
}

/// Reduces a help text of redis-cli to the sorted names of its options and subcommands, because the
/// descriptions differ from the real ones. Any other text is returned unchanged.
pub fn help_names(text: &str) -> String {
    if !text.contains("-cli [OPTIONS]") && !text.starts_with("Cluster Manager Commands:") {
        return text.to_owned();
    }

    let mut names = Vec::new();
    for line in text.lines() {
        let entry = line.trim_start();
        if line.len() - entry.len() == 2 || entry.starts_with("--cluster-") {
            names.extend(entry.split(' ').next());
        }
    }
    names.sort_unstable();

    let title = text.lines().next().unwrap_or_default();
    format!("{title}\n{}\n", names.join("\n"))
}
