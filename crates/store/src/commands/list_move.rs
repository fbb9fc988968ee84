//! LMOVEM and BLMOVEM, which move several elements between lists.

use crate::commands::blocking::{BlockedOnType, BlockingOutcome, BlockingResult, ListPop};
use crate::commands::list::{self, ListEnd};
use crate::commands::{CommandError, CommandResult, Db, EventClass, error};
use sim_core::resp3::Reply;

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
    /// Parses `[COUNT|EXACTLY count OBO|BULK]`, starting at `index`. OBO moves the elements one by
    /// one, while BULK keeps their order.
    fn parse(db: &Db<'_>, index: usize) -> Result<MoveBatch, CommandError> {
        if db.args.len() == index {
            return Ok(MoveBatch { count: 1, is_exact: false, keeps_order: false });
        }
        if db.args.len() != index + 3 {
            return Err(CommandError::SYNTAX);
        }

        let is_exact = db.arg_matches(index, "exactly");
        if !is_exact && !db.arg_matches(index, "count") {
            return Err(CommandError::SYNTAX);
        }
        let count = error::positive_count(db.arg(index + 1))?;

        let keeps_order = db.arg_matches(index + 2, "bulk");
        if !keeps_order && !db.arg_matches(index + 2, "obo") {
            return Err(CommandError::SYNTAX);
        }
        Ok(MoveBatch { count, is_exact, keeps_order })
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
    let available = list::write(db, source.into())?.map_or(0, |list| list.len());
    let count = available.min(batch.count);
    if count == 0 || (batch.is_exact && count < batch.count) {
        return Ok(None);
    }

    // Check the type of the destination before removing anything from the source.
    list::write_or_create(db, target.into())?;
    let Some(source_list) = list::write(db, source.into())? else { return Ok(None) };
    let mut moved: Vec<Vec<u8>> = from.drain(source_list, count).collect();

    // Popping and pushing at the same end would reverse the elements.
    if batch.keeps_order && from == to {
        moved.reverse();
    }
    let target_list = list::write_or_create(db, target.into())?;
    for element in &moved {
        to.push(target_list, element.clone());
    }

    // Report both events, but count each moved element as one change.
    if source == target {
        db.notify(EventClass::LIST, from.pop_event(), source);
        list::notify_list_modified(db, target.into(), to.push_event(), count);
    } else {
        list::notify_list_modified(db, target.into(), to.push_event(), 0);
        list::notify_list_modified(db, source.into(), from.pop_event(), count);
    }

    let count = count.to_string();
    let order = if batch.keeps_order { "BULK" } else { "OBO" };
    let options = [from.keyword(), to.keyword(), "EXACTLY", &count, order].map(str::as_bytes);
    db.propagate_instead([b"LMOVEM", source, target].into_iter().chain(options));

    // The reply lists the elements from head to tail.
    if to == ListEnd::Head {
        moved.reverse();
    }
    Ok(Some(Reply::Array(moved.into_iter().map(Reply::Bulk).collect())))
}

/// Implements `LMOVEM source destination LEFT|RIGHT LEFT|RIGHT [COUNT|EXACTLY count OBO|BULK]`.
pub fn lmovem(db: &mut Db<'_>) -> CommandResult {
    let from = ListEnd::parse(db.arg(3))?;
    let to = ListEnd::parse(db.arg(4))?;
    let batch = MoveBatch::parse(db, 5)?;
    Ok(move_batch(db, (db.arg(1), from), (db.arg(2), to), batch)?.unwrap_or(Reply::NilArray))
}

/// Implements BLMOVEM, which has a timeout before the options of LMOVEM.
pub fn blmovem(db: &mut Db<'_>) -> BlockingResult {
    let from = ListEnd::parse(db.arg(3))?;
    let to = ListEnd::parse(db.arg(4))?;
    let deadline = db.deadline_in_seconds(5)?;
    let batch = MoveBatch::parse(db, 6)?;
    let source = db.arg(1);
    let target = db.arg(2);

    if let Some(reply) = move_batch(db, (source, from), (target, to), batch)? {
        return Ok(BlockingOutcome::Done(reply));
    }

    let keys = vec![source.to_vec()];
    let target = Some((target.to_vec(), to));
    let request = ListPop { deadline, keys, from, target, count: None, batch: Some(batch) };
    Ok(db.block(BlockedOnType::List(request), Reply::NilArray))
}
