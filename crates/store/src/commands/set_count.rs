//! SUNIONCARD and SDIFFCARD, which count the result of a set operation.

use std::collections::BTreeSet;

use crate::commands::set::{SetOperation, counted_keys, read};
use crate::commands::{CommandError, CommandResult, Db, error};
use crate::keys::hyperloglog::HyperLogLog;
use sim_core::resp3::Reply;

/// Implements `SUNIONCARD|SDIFFCARD numkeys key [key …] [APPROX] [LIMIT limit]`. Only a union can
/// be approximate.
pub fn count(db: &mut Db<'_>, operation: SetOperation) -> CommandResult {
    let keys = counted_keys(db)?;

    let mut limit = usize::MAX;
    let mut is_approximate = false;
    let mut options = db.args[2 + keys.len()..].iter();
    while let Some(option) = options.next() {
        if operation == SetOperation::Union && error::is_keyword(option, "approx") {
            is_approximate = true;
        } else if error::is_keyword(option, "limit") {
            let value = options.next().ok_or(CommandError::SYNTAX)?;
            limit = error::cardinality_limit(value)?;
        } else {
            return Err(CommandError::SYNTAX);
        }
    }

    // A union adds every set. A difference starts with the first set and subtracts the others.
    let mut result = BTreeSet::new();
    for (index, key) in keys.iter().enumerate() {
        let Some(set) = read(db, key.into())? else { continue };
        if index == 0 || operation == SetOperation::Union {
            result.extend(set.members());
        } else {
            result.retain(|member| !set.contains(member));
        }
    }

    let count = if is_approximate { estimate_cardinality(&result) } else { result.len() };
    Ok(Reply::Int(count.min(limit) as i64))
}

fn estimate_cardinality(members: &BTreeSet<Vec<u8>>) -> usize {
    let mut sketch = HyperLogLog::default();
    sketch.make_dense();
    for member in members {
        sketch.add(member);
    }
    sketch.count() as usize
}
