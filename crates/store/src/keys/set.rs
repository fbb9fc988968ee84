//! Sets.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::keys::hashed_name::HashedName;
use crate::keys::scan_table::{ScanPage, ScanTable};
use crate::keys::value::{INTSET_ENTRIES_MAX, SMALL_COLLECTIONS_ARE_LISTPACKS, ZIPLIST_VALUE_MAX};
use sim_core::Release;
use sim_core::text::number;

/// The maximum size of a listpack set (`set-max-listpack-entries`).
const LISTPACK_MEMBERS_MAX: usize = 128;

/// A set. An intset is converted when a non-integer member is added or when it grows too large. It
/// is never converted back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Set {
    Integers(BTreeSet<i64>),
    Members(Box<SetMembers>),
}

/// The members of a set that is not an intset.
#[derive(Debug, Clone, Default)]
pub struct SetMembers {
    /// Each member with its insertion number.
    table: ScanTable<u64>,
    insertions: u64,
    /// True if the set has outgrown the listpack encoding.
    is_large: bool,
}

impl PartialEq for SetMembers {
    fn eq(&self, other: &SetMembers) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for SetMembers {}

impl SetMembers {
    #[must_use]
    pub fn len(&self) -> usize {
        self.table.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[must_use]
    fn contains(&self, member: &[u8]) -> bool {
        self.table.get(member).is_some()
    }

    /// Iterates over the members in scan order.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.table.iter().map(|(member, _)| &**member)
    }

    fn insert(&mut self, member: &[u8]) -> bool {
        if self.contains(member) {
            return false;
        }
        self.table.insert(HashedName::new(member), self.insertions);
        self.insertions += 1;
        self.is_large |= self.len() > LISTPACK_MEMBERS_MAX || member.len() > ZIPLIST_VALUE_MAX;
        true
    }

    /// Returns the members in insertion order for a listpack, and otherwise in byte order.
    pub(crate) fn ordered(&self, as_listpack: bool) -> Vec<&[u8]> {
        let mut ranked = Vec::with_capacity(self.len());
        for (member, insertion) in self.table.iter() {
            // Members with equal ranks are sorted by their bytes.
            let rank = if as_listpack { *insertion } else { 0 };
            ranked.push((rank, &**member));
        }
        ranked.sort_unstable();
        ranked.into_iter().map(|(_, member)| member).collect()
    }

    pub(crate) fn is_listpack(&self, release: Release) -> bool {
        !self.is_large && SMALL_COLLECTIONS_ARE_LISTPACKS.is_in(release)
    }

    pub(crate) fn scan_page(&self, cursor: u32, count: usize) -> ScanPage<&[u8]> {
        self.table.scan_page(cursor, count).map(|(member, _)| member)
    }
}

impl Default for Set {
    fn default() -> Set {
        Set::Integers(BTreeSet::new())
    }
}

fn format_integer(integer: i64) -> Vec<u8> {
    itoa::Buffer::new().format(integer).into()
}

impl Set {
    #[must_use]
    pub fn len(&self) -> usize {
        match self {
            Set::Integers(integers) => integers.len(),
            Set::Members(members) => members.len(),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[must_use]
    pub(crate) fn contains(&self, member: &[u8]) -> bool {
        match self {
            Set::Integers(integers) => number::parse(member).is_some_and(|n| integers.contains(&n)),
            Set::Members(members) => members.contains(member),
        }
    }

    /// Adds a member. Returns true if it was not already present.
    pub(crate) fn insert(&mut self, member: &[u8]) -> bool {
        let integers = match self {
            Set::Members(members) => return members.insert(member),
            Set::Integers(integers) => integers,
        };
        if let Some(integer) = number::parse(member)
            && (integers.len() < INTSET_ENTRIES_MAX || integers.contains(&integer))
        {
            return integers.insert(integer);
        }

        // The member is not an integer, or the intset is full, so convert the set.
        let mut members = SetMembers::default();
        for &integer in integers.iter() {
            members.insert(&format_integer(integer));
        }
        members.insert(member);
        *self = Set::Members(Box::new(members));
        true
    }

    /// Removes a member. Returns true if it was present.
    pub(crate) fn remove(&mut self, member: &[u8]) -> bool {
        match self {
            Set::Integers(integers) => {
                let Some(integer) = number::parse(member) else { return false };
                integers.remove(&integer)
            }
            Set::Members(members) => members.table.remove(member).is_some(),
        }
    }

    /// Returns the members in numeric order for an intset, and otherwise in byte order.
    #[must_use]
    pub fn members(&self) -> Vec<Vec<u8>> {
        match self {
            Set::Integers(integers) => integers.iter().copied().map(format_integer).collect(),
            Set::Members(members) => members.ordered(false).into_iter().map(Vec::from).collect(),
        }
    }

    /// Returns the members in the order of SMEMBERS in `release`.
    #[must_use]
    pub(crate) fn members_for_release(&self, release: Release) -> Vec<Vec<u8>> {
        match self {
            Set::Members(members) if members.is_listpack(release) => {
                members.ordered(true).into_iter().map(Vec::from).collect()
            }
            _ => self.members(),
        }
    }

    /// Returns the member at `index`. The order is arbitrary, but stable until the set changes.
    pub(crate) fn get_index(&self, index: usize) -> Option<Cow<'_, [u8]>> {
        match self {
            Set::Integers(integers) => {
                integers.iter().nth(index).map(|&integer| Cow::Owned(format_integer(integer)))
            }
            Set::Members(members) => {
                members.table.get_index(index).map(|(member, _)| Cow::from(&**member))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::value::Value;

    fn set(members: &[&str]) -> Set {
        let mut set = Set::default();
        for member in members {
            set.insert(member.as_bytes());
        }
        set
    }

    #[test]
    fn an_intset_is_sorted_by_number() {
        assert_eq!(
            set(&["10", "9", "-1"]).members(),
            [b"-1".to_vec(), b"9".to_vec(), b"10".to_vec()]
        );
    }

    #[test]
    fn non_integer_member_converts_set_permanently() {
        let mut words = set(&["1", "a", "2"]);
        assert_eq!(words.members(), [b"1".to_vec(), b"2".to_vec(), b"a".to_vec()]);
        assert!(words.remove(b"a"));
        assert_eq!(Value::Set(words).encoding(), "hashtable");
        assert_eq!(Value::Set(set(&["1"])).encoding(), "intset");
    }

    #[test]
    fn leading_zero_is_not_an_integer() {
        assert_eq!(Value::Set(set(&["01"])).encoding(), "hashtable");
        assert!(!set(&["1"]).contains(b"01"));
    }
}
