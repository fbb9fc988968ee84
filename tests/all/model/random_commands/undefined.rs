//! The only differences that the comparison tolerates.

use super::connection::WireValue::{self, Aggregate, Scalar};

/// The part of a command's result that two real servers would not agree on either.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Undefined {
    Nothing,
    /// The order of the reply, which consists of groups of this many elements.
    Order(usize),
    /// Like `Order`, for the elements of a complete scan and for its lazy expiry events.
    ScanOrder(usize),
    /// The order in which other keys are looked up, and hence the order of the events.
    LookupOrder,
    /// The choice of elements. The types and lengths must still match.
    Pick,
    /// Like `Pick`, for SPOP. The members are added back afterwards.
    Removal,
    /// Non-negative integers, which depend on the clock and have this many units per second.
    Clock(i64),
}

/// The time by which two servers may execute a command apart. Generated TTLs differ by far more.
const TOLERANCE_SECONDS: i64 = 60;

impl Undefined {
    pub fn replies_match(self, one: &WireValue, other: &WireValue) -> bool {
        let pairwise = |ones: &[WireValue], others: &[WireValue], rule: Undefined| {
            ones.len() == others.len()
                && ones.iter().zip(others).all(|(one, other)| rule.replies_match(one, other))
        };
        match (self, one, other) {
            _ if one == other => true,
            (_, Aggregate(kind, ones), Aggregate(other_kind, others)) if kind == other_kind => {
                match self {
                    Undefined::Order(size) => sorted(ones, size) == sorted(others, size),
                    Undefined::ScanOrder(size) => pairwise(ones, others, Undefined::Order(size)),
                    _ => pairwise(ones, others, self),
                }
            }
            (Undefined::Pick | Undefined::Removal, Scalar(kind, _), Scalar(other_kind, _)) => {
                kind == other_kind && matches!(kind, '$' | ',')
            }
            (Undefined::Clock(unit), Scalar(':', _), Scalar(':', _)) => {
                let [one, other] = [one, other].map(|it| it.text().parse::<i64>().unwrap());
                one >= 0 && other >= 0 && (one - other).abs() <= TOLERANCE_SECONDS * unit
            }
            _ => false,
        }
    }

    pub fn orders_events(self) -> bool {
        !matches!(self, Undefined::ScanOrder(_) | Undefined::LookupOrder)
    }
}

fn sorted(items: &[WireValue], size: usize) -> Vec<&[WireValue]> {
    let mut groups: Vec<&[WireValue]> = items.chunks(size).collect();
    groups.sort_unstable();
    groups
}

#[test]
fn defined_differences_are_not_tolerated() {
    let list = |kind, text: &str| {
        Aggregate('*', text.split(' ').map(|item| Scalar(kind, item.into())).collect())
    };
    for (rule, kind, one, other, is_match) in [
        (Undefined::Nothing, '$', "a b", "b a", false),
        (Undefined::Order(1), '$', "a b", "b a", true),
        (Undefined::Order(1), '$', "a b", "a c", false),
        (Undefined::Order(2), '$', "a 1 b 2", "b 2 a 1", true),
        (Undefined::Order(2), '$', "a 1 b 2", "a 2 b 1", false),
        (Undefined::Pick, '$', "a", "b", true),
        (Undefined::Pick, '$', "a", "a a", false),
        (Undefined::Pick, '-', "ERR", "WRONGTYPE", false),
        (Undefined::Clock(1), ':', "1000", "999", true),
        (Undefined::Clock(1), ':', "1000", "2000", false),
        (Undefined::Clock(1_000), ':', "0", "1", true),
        (Undefined::Clock(1), ':', "-1", "-2", false),
    ] {
        let found = rule.replies_match(&list(kind, one), &list(kind, other));
        assert_eq!(found, is_match, "{rule:?}: {one} and {other}");
    }
}
