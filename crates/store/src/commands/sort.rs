//! SORT and SORT_RO.

use std::cmp::Ordering;
use std::ops::Range;

use crate::commands::float_syntax::FloatSyntax;
use crate::commands::{CommandError, CommandResult, Db};
use crate::keys::footprint::Footprint;
use crate::keys::keyspace::{Key, Value};
use crate::resp3::Reply;
use crate::rules::Since;
use crate::slot::Slot;

const PATTERNS_NEED_ALL_KEYS: Since = Since::redis(7, 0);
const ALLOWS_SAME_SLOT_PATTERNS: Since = Since::redis(7, 4).and_valkey(7, 2);

#[derive(Debug, Default)]
struct SortOptions<'a> {
    descending: bool,
    /// Compare lexicographically instead of numerically.
    alpha: bool,
    /// The LIMIT offset and count. A negative count means no limit.
    limit: Option<(i64, i64)>,
    by: Option<&'a [u8]>,
    get: Vec<&'a [u8]>,
    target: Option<&'a [u8]>,
}

/// The sort key of an element.
#[derive(Debug, Clone, PartialEq, PartialOrd)]
enum SortWeight {
    Number(f64),
    /// A missing value sorts first.
    Text(Option<Vec<u8>>),
}

impl<'a> SortOptions<'a> {
    fn parse(db: &Db<'a>) -> Result<SortOptions<'a>, CommandError> {
        let mut options = SortOptions::default();
        let stores = db.name == "sort";
        let mut at = 2;
        while at < db.args.len() {
            let left = db.args.len() - at - 1;
            if db.is(at, "asc") {
                options.descending = false;
            } else if db.is(at, "desc") {
                options.descending = true;
            } else if db.is(at, "alpha") {
                options.alpha = true;
            } else if db.is(at, "limit") && left >= 2 {
                options.limit = Some((db.integer(at + 1)?, db.integer(at + 2)?));
                at += 2;
            } else if stores && db.is(at, "store") && left >= 1 {
                options.target = Some(db.arg(at + 1));
                at += 1;
            } else if db.is(at, "by") && left >= 1 {
                let pattern = db.arg(at + 1);
                if pattern.contains(&b'*') {
                    check_slot(db, "BY", pattern)?;
                    check_permission(db, "BY")?;
                }
                options.by = Some(pattern);
                at += 1;
            } else if db.is(at, "get") && left >= 1 {
                check_slot(db, "GET", db.arg(at + 1))?;
                check_permission(db, "GET")?;
                options.get.push(db.arg(at + 1));
                at += 1;
            } else {
                return Err(CommandError::SYNTAX);
            }
            at += 1;
        }
        Ok(options)
    }

    /// Returns true if sorting is skipped, which is the case for a BY pattern without `*`.
    fn keeps_order(&self) -> bool {
        self.by.is_some_and(|pattern| !pattern.contains(&b'*'))
    }

    /// Returns the range that LIMIT selects from `len` elements.
    fn limit_range(&self, len: usize) -> Range<usize> {
        let Some((skip, count)) = self.limit else { return 0..len };
        let start = usize::try_from(skip).unwrap_or(0).min(len);
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        start..start.saturating_add(count).min(len)
    }
}

/// Rejects BY and GET patterns for a user that cannot read every key.
fn check_permission(db: &Db<'_>, option: &str) -> Result<(), CommandError> {
    if PATTERNS_NEED_ALL_KEYS.is_in(db.release) && !db.server.may_read_all_keys() {
        return Err(CommandError::err(format_args!(
            "{option} option of SORT denied due to insufficient ACL permissions."
        )));
    }
    Ok(())
}

/// Rejects BY and GET patterns in cluster mode. Later releases allow patterns that always hash to
/// the sorted key's slot.
fn check_slot(db: &Db<'_>, option: &str, pattern: &[u8]) -> Result<(), CommandError> {
    if !db.server.is_sharded() {
        return Ok(());
    }
    if !ALLOWS_SAME_SLOT_PATTERNS.is_in(db.release) {
        return Err(CommandError::err(format_args!(
            "{option} option of SORT denied in Cluster mode."
        )));
    }
    if pattern == b"#" || slot_of_pattern(pattern) == Some(db.key(1).slot) {
        return Ok(());
    }
    Err(CommandError::err(format_args!(
        "{option} option of SORT denied in Cluster mode when keys formed by the pattern may be in \
         different slots."
    )))
}

/// Returns the slot that a pattern hashes to, or `None` unless it has a hash tag before the `*`.
fn slot_of_pattern(pattern: &[u8]) -> Option<Slot> {
    let star = pattern.iter().position(|byte| *byte == b'*').unwrap_or(pattern.len());
    let open = pattern[..star].iter().position(|byte| *byte == b'{')?;
    let length = pattern[open + 1..star].iter().position(|byte| *byte == b'}')?;
    (length > 0).then(|| Slot::of_key(&pattern[..star]))
}

/// Substitutes `element` into a pattern and looks up the resulting key. Returns the key's string
/// value, or a hash field if the pattern contains `->`. The pattern `#` returns the element itself.
fn look_up(
    db: &mut Db<'_>,
    options: &SortOptions<'_>,
    pattern: &[u8],
    element: &[u8],
) -> Option<Vec<u8>> {
    if pattern == b"#" {
        return Some(element.to_vec());
    }
    let star = pattern.iter().position(|byte| *byte == b'*')?;
    let (before, after) = (&pattern[..star], &pattern[star + 1..]);
    let arrow = after.windows(2).position(|two| two == b"->").filter(|at| at + 2 < after.len());
    let key = [before, element, &after[..arrow.unwrap_or(after.len())]].concat();
    match (db.source(Key::from(&key), options.target.is_some())?, arrow) {
        (Value::String(bytes), None) => Some(bytes.clone()),
        (Value::Hash(hash), Some(arrow)) => hash.fields.get(&after[arrow + 2..]).cloned(),
        _ => None,
    }
}

/// Returns the elements of a list, set or sorted set in their stored order.
fn elements(db: &mut Db<'_>, options: &SortOptions<'_>) -> Result<Vec<Vec<u8>>, CommandError> {
    let (key, descending) = (db.key(1), options.keeps_order() && options.descending);
    Ok(match db.source(key, options.target.is_some()) {
        None => Vec::new(),
        Some(Value::List(list)) if descending => list.iter().rev().cloned().collect(),
        Some(Value::List(list)) => list.iter().cloned().collect(),
        Some(Value::Set(set)) => set.members(),
        Some(Value::SortedSet(set)) if descending => {
            set.iter().rev().map(|it| it.member.to_vec()).collect()
        }
        Some(Value::SortedSet(set)) => set.iter().map(|it| it.member.to_vec()).collect(),
        Some(_) => return Err(CommandError::WRONG_TYPE),
    })
}

/// Returns the sort key of an element, or `None` if it has to be a number but is not.
fn weight(db: &mut Db<'_>, options: &SortOptions<'_>, element: &[u8]) -> Option<SortWeight> {
    let text = match options.by {
        Some(pattern) => look_up(db, options, pattern, element),
        None => Some(element.to_vec()),
    };
    if options.alpha {
        return Some(SortWeight::Text(text));
    }
    let number = text.map_or(Some(0.0), |text| FloatSyntax::sort_weight(db.release).parse(&text));
    number.map(SortWeight::Number)
}

fn sorted(
    db: &mut Db<'_>,
    options: &SortOptions<'_>,
    elements: Vec<Vec<u8>>,
) -> Result<Vec<Vec<u8>>, CommandError> {
    let (mut bytes, mut is_valid) = (0, true);
    let weigh = |element: Vec<u8>| {
        // Like Redis, look up the remaining weights before reporting an invalid one.
        let weight = weight(db, options, &element);
        is_valid &= weight.is_some();
        let weight = weight.unwrap_or(SortWeight::Number(0.0));
        if let SortWeight::Text(Some(text)) = &weight {
            bytes += text.footprint();
            db.server.check_buffer(bytes)?;
        }
        Ok((weight, element))
    };
    let mut weighed: Vec<(SortWeight, Vec<u8>)> =
        elements.into_iter().map(weigh).collect::<Result<_, CommandError>>()?;
    if !is_valid {
        return Err(CommandError::fixed("ERR One or more scores can't be converted into double"));
    }
    weighed.sort_by(|(one, first), (other, second)| {
        let order = one.partial_cmp(other).unwrap_or(Ordering::Equal);
        // Break numeric ties by comparing the elements themselves.
        let order = if options.alpha { order } else { order.then_with(|| first.cmp(second)) };
        if options.descending { order.reverse() } else { order }
    });
    Ok(weighed.into_iter().map(|(_, element)| element).collect())
}

/// Redis converts a sorted set before sorting it, which shows in OBJECT ENCODING and ZSCAN.
fn convert_to_skiplist(db: &mut Db<'_>) {
    let key = db.key(1);
    let is_small = matches!(db.keys().get(key).map(|it| &it.value), Some(Value::SortedSet(set)) if !set.is_large);
    if is_small && let Some(Value::SortedSet(set)) = db.keys_mut().value_mut(key) {
        set.is_large = true;
    }
}

/// Implements SORT.
pub fn sort(db: &mut Db<'_>) -> CommandResult {
    let mut options = SortOptions::parse(db)?;
    let mut found = elements(db, &options)?;
    let is_set = matches!(db.keys().get(db.key(1)).map(|it| &it.value), Some(Value::Set(_)));
    convert_to_skiplist(db);
    if options.keeps_order() && is_set && (options.target.is_some() || !db.server.may_block()) {
        // Set order is unspecified, so force a sort to make stored lists and scripts deterministic.
        (options.by, options.alpha) = (None, true);
    }
    if !options.keeps_order() {
        found = sorted(db, &options, found)?;
    }
    let (mut shown, mut bytes) = (Vec::new(), 0);
    for element in &found[options.limit_range(found.len())] {
        if options.get.is_empty() {
            shown.push(Some(element.clone()));
        }
        for pattern in &options.get {
            let found = look_up(db, &options, pattern, element);
            bytes += found.as_deref().unwrap_or_default().footprint();
            db.server.check_buffer(bytes)?;
            shown.push(found);
        }
    }
    let Some(target) = options.target else {
        let shown = shown.into_iter().map(|it| it.map_or(Reply::Nil, Reply::Bulk));
        return Ok(Reply::Array(shown.collect()));
    };
    let len = shown.len();
    let list = shown.into_iter().map(Option::unwrap_or_default).collect();
    db.store(target.into(), len, Value::List(list))
}
