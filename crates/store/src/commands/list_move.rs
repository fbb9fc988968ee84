//! LMOVEM and BLMOVEM, which move several elements between lists.

use crate::commands::blocking::{BlockingOutcome, BlockingResult, KeyWait, ListPop};
use crate::commands::list::{self, ListEnd};
use crate::commands::{CommandError, CommandResult, Db, EventClass, error};
use crate::resp3::Reply;

/// The `COUNT|EXACTLY count OBO|BULK` options.
#[derive(Debug, Clone, Copy)]
pub(super) struct MoveBatch {
    count: usize,
    /// EXACTLY: move nothing unless the source has `count` elements.
    is_exact: bool,
    /// BULK: keep the order of the elements, instead of moving them one by one.
    keeps_order: bool,
}

impl MoveBatch {
    /// Parses the options starting at index `at`.
    fn parse(db: &Db<'_>, at: usize) -> Result<MoveBatch, CommandError> {
        if db.args.len() == at {
            return Ok(MoveBatch { count: 1, is_exact: false, keeps_order: false });
        }
        if db.args.len() != at + 3 {
            return Err(CommandError::SYNTAX);
        }
        let choose = |at, yes, no| match db.is(at, yes) {
            false if !db.is(at, no) => Err(CommandError::SYNTAX),
            is_yes => Ok(is_yes),
        };
        let is_exact = choose(at, "exactly", "count")?;
        let count = error::positive_count(db.arg(at + 1))?;
        Ok(MoveBatch { count, is_exact, keeps_order: choose(at + 2, "bulk", "obo")? })
    }
}

/// Moves a batch and replies with its elements in their new order. Returns `None` if the source has
/// too few elements.
pub(super) fn move_batch(
    db: &mut Db<'_>,
    (source, from): (&[u8], ListEnd),
    (target, to): (&[u8], ListEnd),
    batch: MoveBatch,
) -> Result<Option<Reply>, CommandError> {
    let count = list::write(db, source.into())?.map_or(0, |list| list.len()).min(batch.count);
    if count == 0 || batch.is_exact && count < batch.count {
        return Ok(None);
    }
    list::write_or_create(db, target.into())?;
    let Some(list) = list::write(db, source.into())? else { return Ok(None) };
    let mut moved: Vec<Vec<u8>> = (0..count).filter_map(|_| from.pop(list)).collect();
    if batch.keeps_order && from == to {
        moved.reverse();
    }
    let list = list::write_or_create(db, target.into())?;
    moved.iter().for_each(|element| to.push(list, element.clone()));
    if source == target {
        db.notify(EventClass::LIST, from.pop_event(), source);
        list::changed(db, target.into(), to.push_event(), count);
    } else {
        list::changed(db, target.into(), to.push_event(), 0);
        list::changed(db, source.into(), from.pop_event(), count);
    }
    let (count, order) = (count.to_string(), if batch.keeps_order { "BULK" } else { "OBO" });
    let options = [from.word(), to.word(), "EXACTLY", &count, order].map(str::as_bytes);
    db.propagate_instead([b"LMOVEM", source, target].into_iter().chain(options));
    if to == ListEnd::Head {
        moved.reverse();
    }
    Ok(Some(Reply::Array(moved.into_iter().map(Reply::Bulk).collect())))
}

/// Implements `LMOVEM source destination LEFT|RIGHT LEFT|RIGHT [COUNT|EXACTLY count OBO|BULK]`.
pub fn lmovem(db: &mut Db<'_>) -> CommandResult {
    let (from, to) = (ListEnd::parse(db.arg(3))?, ListEnd::parse(db.arg(4))?);
    let batch = MoveBatch::parse(db, 5)?;
    Ok(move_batch(db, (db.arg(1), from), (db.arg(2), to), batch)?.unwrap_or(Reply::NilArray))
}

/// Implements BLMOVEM, which has a timeout before the options of LMOVEM.
pub fn blmovem(db: &mut Db<'_>) -> BlockingResult {
    let (from, to) = (ListEnd::parse(db.arg(3))?, ListEnd::parse(db.arg(4))?);
    let (until, batch) = (db.deadline_in_seconds(5)?, MoveBatch::parse(db, 6)?);
    let (source, target) = (db.arg(1), db.arg(2));
    if let Some(reply) = move_batch(db, (source, from), (target, to), batch)? {
        return Ok(BlockingOutcome::Done(reply));
    }
    let (keys, target) = (vec![source.to_vec()], Some((target.to_vec(), to)));
    let popping = ListPop { until, keys, from, target, count: None, batch: Some(batch) };
    Ok(db.block(KeyWait::List(popping), Reply::NilArray))
}
