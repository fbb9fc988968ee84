//! Where a node is: an address, or a name that the listing has instead of one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// A machine as a listing names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ListedHost {
    /// By its address.
    Ip(IpAddr),
    /// By its name.
    Name(String),
}

/// Names that have no address get one from the range that is kept for measurements of networks.
const MADE_UP: [u8; 2] = [198, 18];

impl ListedHost {
    /// Reads `10.0.0.1`, `[2001:db8::1]`, `cache-1` or `<IP-1>`. There is none in an empty text.
    pub(super) fn read(text: &str) -> Result<Option<ListedHost>, ()> {
        let text = text.trim_matches(['[', ']', '<', '>']);
        if matches!(text, "" | "?") {
            return Ok(None);
        }
        if let Ok(ip) = text.parse() {
            return Ok(Some(ListedHost::Ip(ip)));
        }
        let is_of_name = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
        let is_name = text.contains(char::is_alphabetic) && text.chars().all(is_of_name);
        if is_name { Ok(Some(ListedHost::Name(text.to_owned()))) } else { Err(()) }
    }
}

/// Whether an address was made up for a machine of which only the name is known.
#[must_use]
pub fn is_made_up(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.octets()[..2] == MADE_UP)
}

/// An address for each name, none of which is taken.
pub(super) fn addresses(
    names: BTreeSet<&str>,
    taken: &BTreeSet<IpAddr>,
) -> BTreeMap<String, IpAddr> {
    let [a, b] = MADE_UP;
    let all = (1..=u16::MAX).map(|number| {
        let [c, d] = number.to_be_bytes();
        IpAddr::V4(Ipv4Addr::new(a, b, c, d))
    });
    let mut free = all.filter(|ip| !taken.contains(ip));
    let mut of = |name: &str| match name {
        "localhost" => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        _ => free.next(),
    };
    names.into_iter().filter_map(|name| Some((name.to_owned(), of(name)?))).collect()
}
