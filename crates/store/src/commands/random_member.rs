//! Argument parsing and sampling shared by SPOP, SRANDMEMBER, ZRANDMEMBER and HRANDFIELD.

use std::collections::BTreeMap;

use crate::commands::{CommandError, Db};
use crate::keys::footprint::{ELEMENT_BYTES, Footprint};
use crate::keys::value::Value;
use sim_core::RngStream;
use sim_core::resp3::Reply;
use sim_core::text::number;

/// The `count` and WITHSCORES/WITHVALUES arguments.
#[derive(Debug, Clone, Copy)]
pub(super) struct SampleArgs {
    /// The number of elements to return. If this is `None`, the reply is a single element instead
    /// of an array. A negative count allows duplicates.
    pub(super) count: Option<i64>,
    pub(super) with_values: bool,
}

impl SampleArgs {
    /// Parses the `[count [keyword]]` arguments after the key.
    pub(super) fn parse(db: &Db<'_>, keyword: &str) -> Result<SampleArgs, CommandError> {
        let Some(count) = db.args.get(2) else {
            return Ok(SampleArgs { count: None, with_values: false });
        };
        let count = number::parse(count).ok_or(CommandError::NOT_AN_INTEGER)?;
        if count == i64::MIN {
            return Err(CommandError::NOT_NEGATABLE);
        }

        let with_values = db.args.len() == 4 && db.arg_matches(3, keyword);
        if db.args.len() > 3 && !with_values {
            return Err(CommandError::SYNTAX);
        }
        if with_values && count.unsigned_abs() > i64::MAX as u64 / 2 {
            return Err(CommandError::from_static("ERR value is out of range"));
        }
        Ok(SampleArgs { count: Some(count), with_values })
    }

    /// Returns the reply for a missing key.
    pub(super) fn empty_reply(self) -> Reply {
        if self.count.is_some() { Reply::Array(Vec::new()) } else { Reply::Nil }
    }
}

/// Picks `count` distinct indices below `len`, with a partial Fisher-Yates shuffle that only stores
/// the swapped indices.
fn distinct_indices(rng: &mut RngStream, len: usize, count: usize) -> Vec<usize> {
    let mut indices = Vec::with_capacity(count);
    let mut swapped = BTreeMap::new();
    for position in 0..count {
        let other = position + rng.below((len - position) as u32) as usize;
        let picked = *swapped.get(&other).unwrap_or(&other);
        let displaced = *swapped.get(&position).unwrap_or(&position);
        swapped.insert(other, displaced);
        indices.push(picked);
    }
    indices
}

/// Returns the memory that the element at `index` takes in a reply.
fn element_footprint(collection: &Value, index: usize, with_values: bool) -> u64 {
    match collection {
        Value::Hash(hash) => hash.fields.get_index(index).map_or(0, |(field, value)| {
            field.footprint() + if with_values { value.footprint() } else { 0 }
        }),
        Value::SortedSet(set) => set.get(index).map_or(0, |scored| {
            scored.member.footprint() + if with_values { ELEMENT_BYTES } else { 0 }
        }),
        Value::Set(set) => set.get_index(index).map_or(0, |member| member.footprint()),
        _ => 0,
    }
}

impl Db<'_> {
    /// Picks random indices into a collection of `len` elements. Indices may repeat if the count is
    /// negative.
    pub(super) fn sample_indices(
        &mut self,
        len: usize,
        options: SampleArgs,
    ) -> Result<Vec<usize>, CommandError> {
        if len == 0 {
            return Ok(Vec::new());
        }

        let count = options.count.unwrap_or(1);
        if count >= 0 {
            let count = usize::try_from(count).unwrap_or(usize::MAX).min(len);
            return Ok(distinct_indices(self.server.rng(), len, count));
        }

        // With duplicates, the sample can be far larger than the collection, so both the indices
        // and the reply are checked against the memory budget.
        let count = count.unsigned_abs();
        self.check_elements(count, size_of::<u64>())?;
        let rng = self.server.rng();
        let indices: Vec<usize> = (0..count).map(|_| rng.below(len as u32) as usize).collect();

        let mut reply_bytes = 0;
        if let Some(entry) = self.keys().get(self.key(1)) {
            for &index in &indices {
                reply_bytes += element_footprint(&entry.value, index, options.with_values);
            }
        }
        self.server.check_buffer(reply_bytes)?;
        Ok(indices)
    }
}
