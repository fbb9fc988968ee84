//! SORT and SORT_RO.

use std::cmp::Ordering;
use std::ops::Range;

use crate::commands::error::{keyword, parse_integer};
use crate::commands::float_syntax::FloatSyntax;
use crate::commands::{CommandError, CommandResult, Db};
use crate::keys::footprint::Footprint;
use crate::keys::keyspace::{Key, Value};
use sim_core::resp3::Reply;
use sim_core::{Since, Slot};

const PATTERNS_NEED_FULL_KEY_ACCESS: Since = Since::redis(7, 0);
const ALLOWS_SAME_SLOT_PATTERNS: Since = Since::redis(7, 4).and_valkey(8, 0);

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
        let is_read_only = db.name != "sort";

        let mut words = db.args[2..].iter();
        while let Some(word) = words.next() {
            match keyword(word).as_str() {
                "asc" => options.descending = false,
                "desc" => options.descending = true,
                "alpha" => options.alpha = true,
                "limit" => {
                    let offset = words.next().ok_or(CommandError::SYNTAX)?;
                    let count = words.next().ok_or(CommandError::SYNTAX)?;
                    options.limit = Some((parse_integer(offset)?, parse_integer(count)?));
                }
                "store" if !is_read_only => {
                    options.target = Some(words.next().ok_or(CommandError::SYNTAX)?);
                }
                "by" => {
                    let pattern = words.next().ok_or(CommandError::SYNTAX)?;
                    // A pattern without `*` only disables sorting, and reads no other keys.
                    if pattern.contains(&b'*') {
                        check_slot(db, "BY", pattern)?;
                        check_permission(db, "BY")?;
                    }
                    options.by = Some(pattern);
                }
                "get" => {
                    let pattern = words.next().ok_or(CommandError::SYNTAX)?;
                    check_slot(db, "GET", pattern)?;
                    check_permission(db, "GET")?;
                    options.get.push(pattern);
                }
                _ => return Err(CommandError::SYNTAX),
            }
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
    if PATTERNS_NEED_FULL_KEY_ACCESS.is_in(db.release) && !db.server.may_read_all_keys() {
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
    let prefix = &pattern[..star];
    let (suffix, field) = split_hash_field(&pattern[star + 1..]);
    let key = [prefix, element, suffix].concat();

    let stores_result = options.target.is_some();
    let value = db.read_source(Key::from(&key), stores_result)?;
    match (value, field) {
        (Value::String(bytes), None) => Some(bytes.clone()),
        (Value::Hash(hash), Some(field)) => hash.fields.get(field).cloned(),
        _ => None,
    }
}

/// Splits `key->field` at the first arrow. An arrow at the very end is part of the key.
fn split_hash_field(pattern: &[u8]) -> (&[u8], Option<&[u8]>) {
    match pattern.windows(2).position(|pair| pair == b"->") {
        Some(arrow) if arrow + 2 < pattern.len() => {
            (&pattern[..arrow], Some(&pattern[arrow + 2..]))
        }
        _ => (pattern, None),
    }
}

/// Returns the elements of a list, set or sorted set in their stored order.
fn elements(db: &mut Db<'_>, options: &SortOptions<'_>) -> Result<Vec<Vec<u8>>, CommandError> {
    let key = db.key(1);
    let descending = options.keeps_order() && options.descending;
    Ok(match db.read_source(key, options.target.is_some()) {
        None => Vec::new(),
        Some(Value::List(list)) if descending => list.iter().rev().cloned().collect(),
        Some(Value::List(list)) => list.iter().cloned().collect(),
        Some(Value::Set(set)) => set.members(),
        Some(Value::SortedSet(set)) if descending => {
            set.iter().rev().map(|entry| entry.member.to_vec()).collect()
        }
        Some(Value::SortedSet(set)) => set.iter().map(|entry| entry.member.to_vec()).collect(),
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

/// Sorts elements by their own values, or by the values that the BY pattern selects.
fn sorted(
    db: &mut Db<'_>,
    options: &SortOptions<'_>,
    elements: Vec<Vec<u8>>,
) -> Result<Vec<Vec<u8>>, CommandError> {
    let mut weighted = Vec::with_capacity(elements.len());
    let mut weight_bytes = 0;
    let mut has_invalid_weight = false;
    for element in elements {
        let Some(weight) = weight(db, options, &element) else {
            // Like Redis, look up the remaining weights before reporting an invalid one.
            has_invalid_weight = true;
            continue;
        };
        if let SortWeight::Text(Some(text)) = &weight {
            weight_bytes += text.footprint();
            db.server.check_buffer(weight_bytes)?;
        }
        weighted.push((weight, element));
    }
    if has_invalid_weight {
        return Err(CommandError::from_static(
            "ERR One or more scores can't be converted into double",
        ));
    }

    weighted.sort_by(|(left_weight, left), (right_weight, right)| {
        let mut order = left_weight.partial_cmp(right_weight).unwrap_or(Ordering::Equal);
        // Break numeric ties by comparing the elements themselves.
        if order == Ordering::Equal && !options.alpha {
            order = left.cmp(right);
        }
        if options.descending { order.reverse() } else { order }
    });
    Ok(weighted.into_iter().map(|(_, element)| element).collect())
}

/// Redis converts a sorted set before sorting it, which shows in OBJECT ENCODING and ZSCAN.
fn convert_to_skiplist(db: &mut Db<'_>) {
    let key = db.key(1);
    let value = db.keys().get(key).map(|entry| &entry.value);
    let is_small = matches!(value, Some(Value::SortedSet(set)) if !set.is_skiplist);
    if is_small && let Some(Value::SortedSet(set)) = db.keys_mut().value_mut(key) {
        set.is_skiplist = true;
    }
}

/// Implements SORT.
pub fn sort(db: &mut Db<'_>) -> CommandResult {
    let mut options = SortOptions::parse(db)?;
    let mut elements = elements(db, &options)?;
    // Redis changes the encoding of a sorted set as a side effect of sorting it.
    convert_to_skiplist(db);

    // Set order is unspecified, so force a sort to make stored lists and scripts deterministic.
    let is_set = db.type_at(db.key(1)) == Some("set");
    let must_be_deterministic = options.target.is_some() || !db.server.may_block();
    if options.keeps_order() && is_set && must_be_deterministic {
        options.by = None;
        options.alpha = true;
    }
    if !options.keeps_order() {
        elements = sorted(db, &options, elements)?;
    }

    let selected = &elements[options.limit_range(elements.len())];
    let values = output_values(db, &options, selected)?;

    // A missing value is stored as an empty string, but returned as nil.
    if let Some(target) = options.target {
        let len = values.len();
        let list = values.into_iter().map(Option::unwrap_or_default).collect();
        return db.store(target.into(), len, Value::List(list));
    }
    let replies = values.into_iter().map(|value| value.map_or(Reply::Nil, Reply::Bulk));
    Ok(Reply::Array(replies.collect()))
}

/// Returns the value of each GET pattern for each element, or the elements if there is no pattern.
fn output_values(
    db: &mut Db<'_>,
    options: &SortOptions<'_>,
    elements: &[Vec<u8>],
) -> Result<Vec<Option<Vec<u8>>>, CommandError> {
    if options.get.is_empty() {
        return Ok(elements.iter().cloned().map(Some).collect());
    }

    let mut values = Vec::new();
    let mut bytes = 0;
    for element in elements {
        for pattern in &options.get {
            let value = look_up(db, options, pattern, element);
            bytes += value.as_deref().unwrap_or_default().footprint();
            db.server.check_buffer(bytes)?;
            values.push(value);
        }
    }
    Ok(values)
}
