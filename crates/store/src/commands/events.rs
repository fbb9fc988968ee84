//! Keyspace notifications: the flags of `notify-keyspace-events`, and the calls that commands use
//! to report events.

use crate::commands::Db;
use crate::keys::keyspace::Key;
use sim_core::{Release, Since};

/// A set of `notify-keyspace-events` flags. Most flags enable a class of events, and the others
/// select the channels that the events are published on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EventClass(u32);

const ALWAYS: Since = Since::redis(6, 2);
const HAS_NEW: Since = Since::redis(7, 0);
const HAS_OVERWRITES: Since = Since::redis(8, 2);
const HAS_ARRAYS: Since = Since::redis(8, 8);
const HAS_SUBKEYS: Since = Since::redis(8, 8);

/// The letter of each flag, in the order in which CONFIG GET shows them. The index is the bit.
const FLAG_LETTERS: [(char, Since); 21] = [
    ('g', ALWAYS),
    ('$', ALWAYS),
    ('l', ALWAYS),
    ('s', ALWAYS),
    ('h', ALWAYS),
    ('z', ALWAYS),
    ('x', ALWAYS),
    ('e', ALWAYS),
    ('t', ALWAYS),
    ('d', ALWAYS),
    ('a', HAS_ARRAYS),
    ('n', HAS_NEW),
    ('o', HAS_OVERWRITES),
    ('c', HAS_OVERWRITES),
    ('K', ALWAYS),
    ('E', ALWAYS),
    ('m', ALWAYS),
    ('S', HAS_SUBKEYS),
    ('T', HAS_SUBKEYS),
    ('I', HAS_SUBKEYS),
    ('V', HAS_SUBKEYS),
];

impl EventClass {
    pub const GENERIC: EventClass = EventClass::of('g');
    pub(crate) const STRING: EventClass = EventClass::of('$');
    pub(crate) const LIST: EventClass = EventClass::of('l');
    pub(crate) const SET: EventClass = EventClass::of('s');
    pub(crate) const HASH: EventClass = EventClass::of('h');
    pub(crate) const SORTED_SET: EventClass = EventClass::of('z');
    pub const EXPIRED: EventClass = EventClass::of('x');
    pub(crate) const STREAM: EventClass = EventClass::of('t');
    pub const KEY_MISS: EventClass = EventClass::of('m');
    const NEW: EventClass = EventClass::of('n');
    const OVERWRITTEN: EventClass = EventClass::of('o');
    const TYPE_CHANGED: EventClass = EventClass::of('c');

    /// The `__keyspace@0__:key` channels.
    pub const KEYSPACE: EventClass = EventClass::of('K');
    /// The `__keyevent@0__:event` channels.
    pub const KEYEVENT: EventClass = EventClass::of('E');
    /// The `__subkeyspace@0__:key` channels.
    pub const SUBKEYSPACE: EventClass = EventClass::of('S');
    /// The `__subkeyevent@0__:event` channels.
    pub const SUBKEYEVENT: EventClass = EventClass::of('T');
    /// The `__subkeyspaceitem@0__:key\nfield` channels.
    pub const SUBKEYSPACE_ITEM: EventClass = EventClass::of('I');
    /// The `__subkeyspaceevent@0__:event|key` channels.
    pub const SUBKEYSPACE_EVENT: EventClass = EventClass::of('V');

    /// The classes that depend on the previous value of a key that is being set.
    pub(super) const REPLACEMENTS: EventClass =
        EventClass(Self::NEW.0 | Self::OVERWRITTEN.0 | Self::TYPE_CHANGED.0);

    const fn of(letter: char) -> EventClass {
        let mut bit = 0;
        while FLAG_LETTERS[bit].0 != letter {
            bit += 1;
        }
        EventClass(1 << bit)
    }

    /// Returns the letter and the bit of each flag that `release` has.
    fn flags(release: Release) -> impl Iterator<Item = (char, u32)> {
        let known =
            FLAG_LETTERS.iter().zip(0..).filter(move |((_, since), _)| since.is_in(release));
        known.map(|((letter, _), bit)| (*letter, 1 << bit))
    }

    /// Returns the bits that `A` stands for.
    fn all(release: Release) -> u32 {
        Self::flags(release).map(|(_, bit)| bit).filter(|bit| *bit < Self::NEW.0).sum()
    }

    /// Parses the value of the setting. Returns `None` if `release` does not know a letter.
    #[must_use]
    pub fn parse(text: &str, release: Release) -> Option<EventClass> {
        let mut bits = 0;
        for letter in text.chars() {
            if letter == 'A' {
                bits |= Self::all(release);
            } else {
                let (_, bit) = Self::flags(release).find(|(known, _)| *known == letter)?;
                bits |= bit;
            }
        }
        Some(EventClass(bits))
    }

    /// Formats the flags as CONFIG GET does. Real servers omit `n`, `o` and `c` after `A`, although
    /// `A` does not include them.
    #[must_use]
    pub fn to_flag_string(self, release: Release) -> String {
        let mut letters = String::new();
        let mut remaining = self.0;

        let all = Self::all(release);
        if remaining & all == all {
            letters.push('A');
            remaining &= !(all | Self::REPLACEMENTS.0);
        }

        for (letter, bit) in Self::flags(release) {
            if remaining & bit != 0 {
                letters.push(letter);
            }
        }
        letters
    }

    /// Returns true if any of the flags in `other` is set.
    #[must_use]
    #[inline]
    pub const fn intersects(self, other: EventClass) -> bool {
        self.0 & other.0 != 0
    }
}

impl Db<'_> {
    /// Publishes a keyspace notification if its class is enabled.
    #[inline]
    pub(crate) fn notify(&mut self, class: EventClass, event: &str, key: &[u8]) {
        if self.events.intersects(class) {
            self.server.notify(class, event, key, &[]);
        }
    }

    /// Publishes a hash event, including the fields that it affected.
    #[inline]
    pub(super) fn notify_fields<'f>(
        &mut self,
        event: &str,
        key: &[u8],
        fields: impl IntoIterator<Item = &'f Vec<u8>>,
    ) {
        if self.events.intersects(EventClass::HASH) {
            let fields: Vec<&[u8]> = fields.into_iter().map(Vec::as_slice).collect();
            self.server.notify(EventClass::HASH, event, key, &fields);
        }
    }

    /// Reports that a key was added to the keyspace.
    #[inline]
    pub(crate) fn notify_created(&mut self, key: &[u8]) {
        self.notify(EventClass::NEW, "new", key);
    }

    /// Returns the type of a key, without expiring the key or counting a hit.
    pub(super) fn type_at(&self, key: Key<'_>) -> Option<&'static str> {
        self.keys().get(key).map(|entry| entry.value.type_name())
    }

    /// Reports that a value of type `new` replaced a value of type `old`, if there was one.
    pub(super) fn notify_overwritten(&mut self, key: &[u8], old: Option<&str>, new: &str) {
        let Some(old) = old else { return };
        self.notify(EventClass::OVERWRITTEN, "overwritten", key);
        if old != new {
            self.notify(EventClass::TYPE_CHANGED, "type_changed", key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_shown_as_by_real_servers() {
        let (old, new) = (Release::Redis(6, 2, 3), Release::Redis(8, 10, 2));
        for (release, text, shown) in [
            (old, "", Some("")),
            (old, "Ex", Some("xE")),
            (old, "KEg$lshzxetd", Some("AKE")),
            (old, "Kn", None),
            (Release::Valkey(9, 1, 2), "nK", Some("nK")),
            (Release::Valkey(9, 1, 2), "o", None),
            (new, "g$lshzxetd", Some("g$lshzxetd")),
            (new, "AKEmnoc", Some("AKEm")),
            (new, "STIVKEmnocadtg", Some("gtdanocKEmSTIV")),
        ] {
            let found = EventClass::parse(text, release).map(|flags| flags.to_flag_string(release));
            assert_eq!(found.as_deref(), shown, "{text}");
        }
    }
}
