//! Hosts in a listing, which are identified by IP address or by hostname.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ListedHost {
    Ip(IpAddr),
    Name(String),
}

/// A hostname without a known address is assigned an address from 198.18.0.0/16, a range that is
/// reserved for benchmarking (RFC 2544).
const SYNTHETIC_PREFIX: [u8; 2] = [198, 18];

impl ListedHost {
    /// Parses `10.0.0.1`, `[2001:db8::1]`, `cache-1` or `<IP-1>`. Returns `Ok(None)` for an empty
    /// string or `?`.
    pub(super) fn read(text: &str) -> Result<Option<ListedHost>, ()> {
        let text = text.trim_matches(['[', ']', '<', '>']);
        if matches!(text, "" | "?") {
            return Ok(None);
        }
        if let Ok(ip) = text.parse() {
            return Ok(Some(ListedHost::Ip(ip)));
        }
        // Asterisks mask a part of an address, and are not safe in a command.
        let text = text.replace('*', "x");
        let is_name_char = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
        let is_name = text.contains(char::is_alphabetic) && text.chars().all(is_name_char);
        if is_name { Ok(Some(ListedHost::Name(text))) } else { Err(()) }
    }

    /// Returns true if the part that tells hosts apart was redacted, as in `10.0.x.x` or `<ip>`.
    pub(super) fn is_masked(&self) -> bool {
        let ListedHost::Name(name) = self else { return false };
        let last = name.rsplit('.').next().unwrap_or(name).to_ascii_lowercase();
        !last.is_empty() && last.bytes().all(|byte| byte == b'x')
            || matches!(&*last, "ip" | "redacted")
    }
}

/// Returns `text` if it is a valid name for a pod, worker or zone. Such names are safe to use in
/// steps and shell commands without quoting.
pub(super) fn name(text: &str) -> Option<String> {
    let is_valid = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    is_valid.then(|| text.to_owned())
}

/// Returns true if `ip` is a synthetic address that was assigned to a hostname.
#[must_use]
pub fn is_synthetic(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.octets()[..2] == SYNTHETIC_PREFIX)
}

/// Assigns each hostname an address that is not in `taken`.
pub(super) fn addresses(
    names: BTreeSet<&str>,
    taken: &BTreeSet<IpAddr>,
) -> BTreeMap<String, IpAddr> {
    let [a, b] = SYNTHETIC_PREFIX;
    let synthetic_range = (1..=u16::MAX).map(|number| {
        let [c, d] = number.to_be_bytes();
        IpAddr::V4(Ipv4Addr::new(a, b, c, d))
    });
    let mut free = synthetic_range.filter(|ip| !taken.contains(ip));

    let mut addresses = BTreeMap::new();
    for name in names {
        if name == "localhost" {
            addresses.insert(name.to_owned(), IpAddr::V4(Ipv4Addr::LOCALHOST));
        } else if let Some(ip) = free.next() {
            addresses.insert(name.to_owned(), ip);
        }
    }
    addresses
}
