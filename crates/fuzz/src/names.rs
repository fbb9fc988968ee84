//! Serialises causes, rule changes and fault kinds as strings.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::cause::{RuleChange, ViolationCause};
use crate::kind::{FaultKind, Kinds};

macro_rules! serde_by_name {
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
                read(&name).ok_or_else(|| D::Error::custom(format!("unknown name `{name}`")))
            }
        }
    )+};
}

serde_by_name! {
    ViolationCause: ViolationCause::named,
    RuleChange: RuleChange::named,
    FaultKind: FaultKind::named,
    Kinds: kinds,
}

fn kinds(names: &str) -> Option<Kinds> {
    names.split(", ").filter(|name| !name.is_empty()).map(FaultKind::named).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_round_trip_through_strings() {
        for all in [
            vec![],
            vec![FaultKind::Kill],
            vec![FaultKind::Kill, FaultKind::Reshard, FaultKind::Partition],
        ] {
            let all: Kinds = all.into_iter().collect();
            assert_eq!(kinds(&all.to_string()), Some(all));
        }
        assert_eq!(kinds("kill, foo"), None);
    }
}
