//! Expands the ranges in `names` and `addresses`, such as `redis-{1..6}`.

use crate::file::NodeNames;
use crate::plan::nodes::NODES_MAX;
use crate::plan::nodes::names::LENGTH_MAX;
use crate::units::is_digits;

/// The words that describe the values of a key in errors.
pub(super) struct ValueNouns {
    singular: &'static str,
    plural: &'static str,
    example: &'static str,
}

pub(super) const NAMES: ValueNouns =
    ValueNouns { singular: "a name", plural: "names", example: "redis-{1..6}" };
pub(super) const ADDRESSES: ValueNouns =
    ValueNouns { singular: "an address", plural: "addresses", example: "10.0.0.{1..6}:6379" };

/// Returns the values of a key. The error is a label for a diagnostic.
pub(super) fn expand_all(list: &NodeNames, nouns: &ValueNouns) -> Result<Vec<String>, String> {
    let patterns = match list {
        NodeNames::Range(pattern) => std::slice::from_ref(pattern),
        NodeNames::List(patterns) => patterns,
    };
    let mut values = Vec::new();
    for pattern in patterns {
        expand(pattern, nouns, &mut values)?;
    }
    Ok(values)
}

/// Appends the values of a pattern such as `node{01..12}`. As in a shell, the last of several ranges
/// varies fastest.
fn expand(pattern: &str, nouns: &ValueNouns, values: &mut Vec<String>) -> Result<(), String> {
    let room = NODES_MAX - values.len() as u64;
    let too_many = || format!("the maximum is {NODES_MAX} {}", nouns.plural);
    let Some((prefix, rest)) = pattern.split_once('{') else {
        if room == 0 {
            return Err(too_many());
        }
        values.push(pattern.to_owned());
        return Ok(());
    };

    let malformed = || format!("expected a range such as `{}`", nouns.example);
    let (range, suffix) = rest.split_once('}').ok_or_else(malformed)?;
    let (first, last) = range.split_once("..").ok_or_else(malformed)?;
    if !is_digits(first) || !is_digits(last) {
        return Err(malformed());
    }
    // This also bounds the depth of the recursion.
    if prefix.len() + first.len() + suffix.len() > LENGTH_MAX {
        return Err(format!("{} has at most {LENGTH_MAX} characters", nouns.singular));
    }

    let width = if first.starts_with('0') { first.len() } else { 0 };
    let first: u64 = first.parse().map_err(|_| too_many())?;
    let last: u64 = last.parse().map_err(|_| too_many())?;
    if first > last {
        return Err("the lower number comes first".to_owned());
    }
    if last - first >= room {
        return Err(too_many());
    }
    for number in first..=last {
        expand(&format!("{prefix}{number:0width$}{suffix}"), nouns, values)?;
    }
    Ok(())
}
