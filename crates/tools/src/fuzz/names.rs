//! Kinds, invariants and signatures in files: by what they are called.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::fuzz::cause::{BreachCause, RuleChange};
use crate::fuzz::kind::{FaultKind, Kinds};
use crate::fuzz::signature::Signature;
use sim_engine::invariants::Invariant;

macro_rules! stands_by_name {
    ($($type:ty: $read:expr,)+) => {$(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<$type, D::Error> {
                let name = String::deserialize(deserializer)?;
                let read: fn(&str) -> Option<$type> = $read;
                read(&name).ok_or_else(|| D::Error::custom(format!("there is no `{name}`")))
            }
        }
    )+};
}

stands_by_name! {
    BreachCause: BreachCause::named,
    RuleChange: RuleChange::named,
    FaultKind: FaultKind::named,
    Kinds: kinds,
    Signature: signature,
}

fn kinds(names: &str) -> Option<Kinds> {
    names.split(", ").filter(|name| !name.is_empty()).map(FaultKind::named).collect()
}

/// Ways that older programs have called otherwise, and what they are called now.
const RENAMED: [(&str, &str); 11] = [
    ("a slot that was moved is nobody's", "a slot that was moved has no owner"),
    ("they met although nobody had told them to", "they met although no node was told to"),
    (
        "who was elected had got it, and has it no more",
        "the replica that was elected had got it, and has it no more",
    ),
    (
        "a master came back without it before anybody took over",
        "a master came back without it before a replica took over",
    ),
    ("nobody suspects it", "no node suspects it"),
    ("votes are refused: somebody else has them", "votes are refused: another replica has them"),
    (
        "slots were given away that nobody had imported",
        "slots were given away that no node had imported",
    ),
    ("slots are nobody's for replicas alone", "slots have no owner for replicas alone"),
    ("slots are nobody's for some", "slots have no owner for some nodes"),
    ("slots are nobody's for it", "slots have no owner for it"),
    ("nobody goes to it", "no replica goes to it"),
];

fn signature(text: &str) -> Option<Signature> {
    let (invariant, way) = text.split_once(": ")?;
    let renamed = RENAMED.iter().find(|(before, _)| *before == way).map(|&(_, now)| now);
    let way = renamed.map_or_else(|| way.to_owned().into(), Into::into);
    Some(Signature { invariant: Invariant::named(invariant)?, way })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_again() {
        for all in [
            vec![],
            vec![FaultKind::Kill],
            vec![FaultKind::Kill, FaultKind::Reshard, FaultKind::Partition],
        ] {
            let all: Kinds = all.into_iter().collect();
            assert_eq!(kinds(&all.to_string()), Some(all));
        }
        let way = "a second vote".into();
        let one = Signature { invariant: Invariant::OneVotePerEpoch, way };
        assert_eq!(signature(&one.to_string()), Some(one));
        assert_eq!(kinds("kill, foo"), None);
    }

    #[test]
    fn ways_are_known_by_what_older_programs_called_them() {
        for (before, now) in RENAMED {
            let [older, newer] =
                [before, now].map(|way| signature(&format!("nodes-come-to-agree: {way}")).unwrap());
            assert_eq!(older, newer);
            assert_eq!(newer.way, now);
        }
    }
}
