//! SUNIONCARD and SDIFFCARD, which count the result of a set operation.

use std::collections::BTreeSet;

use crate::commands::set::{SetOperation, read};
use crate::commands::{CommandError, CommandResult, Db, error};
use crate::keys::hyperloglog::HyperLogLog;
use crate::resp3::Reply;

/// Implements `SUNIONCARD|SDIFFCARD numkeys key [key …] [APPROX] [LIMIT limit]`. Only a union can
/// be approximate.
pub fn count(db: &mut Db<'_>, operation: SetOperation) -> CommandResult {
    let end = error::counted(db.arg(1))?.checked_add(2).filter(|&end| end <= db.args.len());
    let end =
        end.ok_or(CommandError::fixed("ERR Number of keys can't be greater than number of args"))?;
    let (mut limit, mut is_approximate, mut at) = (0, false, end);
    while at < db.args.len() {
        if operation == SetOperation::Union && db.is(at, "approx") {
            is_approximate = true;
        } else if db.is(at, "limit") && at + 1 < db.args.len() {
            at += 1;
            let negative = CommandError::fixed("ERR LIMIT can't be negative");
            limit = error::count(db.arg(at)).map_err(|_| negative)?;
        } else {
            return Err(CommandError::SYNTAX);
        }
        at += 1;
    }
    let mut result = BTreeSet::new();
    for (index, key) in db.args[2..end].iter().enumerate() {
        let Some(set) = read(db, key.into())? else { continue };
        if index == 0 || operation == SetOperation::Union {
            result.extend(set.members());
        } else {
            result.retain(|member| !set.contains(member));
        }
    }
    let mut count = result.len();
    if is_approximate {
        let mut sketch = HyperLogLog::default();
        sketch.make_dense();
        result.iter().for_each(|member| _ = sketch.add(member));
        count = sketch.count() as usize;
    }
    Ok(Reply::Int(if limit == 0 { count } else { count.min(limit) } as i64))
}
