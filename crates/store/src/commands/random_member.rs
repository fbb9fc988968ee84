//! Argument parsing and sampling shared by SPOP, SRANDMEMBER, ZRANDMEMBER and HRANDFIELD.

use std::collections::BTreeMap;

use crate::commands::{CommandError, Db};
use crate::keys::footprint::{ELEMENT_BYTES, Footprint};
use crate::keys::value::Value;
use crate::text::number;

/// The `count` and WITHSCORES/WITHVALUES arguments.
#[derive(Debug, Clone, Copy)]
pub(super) struct SampleArgs {
    /// The number of elements to return. If this is `None`, the reply is a single element instead
    /// of an array. A negative count allows duplicates.
    pub(super) count: Option<i64>,
    pub(super) in_pairs: bool,
}

impl SampleArgs {
    /// Parses the `[count [keyword]]` arguments after the key.
    pub(super) fn parse(db: &Db<'_>, keyword: &str) -> Result<SampleArgs, CommandError> {
        let Some(count) = db.args.get(2) else {
            return Ok(SampleArgs { count: None, in_pairs: false });
        };
        let count = number::parse(count).ok_or(CommandError::NOT_AN_INTEGER)?;
        if count == i64::MIN {
            return Err(CommandError::NOT_NEGATABLE);
        }
        let in_pairs = db.args.len() == 4 && db.is(3, keyword);
        if db.args.len() > 3 && !in_pairs {
            return Err(CommandError::SYNTAX);
        }
        if in_pairs && count.unsigned_abs() > i64::MAX as u64 / 2 {
            return Err(CommandError::fixed("ERR value is out of range"));
        }
        Ok(SampleArgs { count: Some(count), in_pairs })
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
        let count = options.count.unwrap_or(1);
        let draws = self.server.rng();
        if len == 0 {
            return Ok(Vec::new());
        }
        if count >= 0 {
            let count = usize::try_from(count).unwrap_or(usize::MAX).min(len);
            // A partial Fisher-Yates shuffle that only stores the swapped indices.
            let mut exchanged = BTreeMap::new();
            let index_at =
                |exchanged: &BTreeMap<usize, usize>, at| *exchanged.get(&at).unwrap_or(&at);
            return Ok((0..count)
                .map(|at| {
                    let other = at + draws.below((len - at) as u32) as usize;
                    let drawn = index_at(&exchanged, other);
                    exchanged.insert(other, index_at(&exchanged, at));
                    drawn
                })
                .collect());
        }
        let count = count.unsigned_abs();
        // Each index takes eight bytes.
        self.check_elements(count, size_of::<u64>())?;
        let draws = self.server.rng();
        let drawn: Vec<usize> = (0..count).map(|_| draws.below(len as u32) as usize).collect();
        let size = |at: &usize| match self.keys().get(self.key(1)).map(|entry| &entry.value) {
            Some(Value::Hash(hash)) => hash.fields.get_index(*at).map_or(0, |(field, value)| {
                field.footprint() + if options.in_pairs { value.footprint() } else { 0 }
            }),
            Some(Value::SortedSet(set)) => set.get(*at).map_or(0, |scored| {
                scored.member.footprint() + u64::from(options.in_pairs) * ELEMENT_BYTES
            }),
            Some(Value::Set(set)) => set.get_index(*at).map_or(0, |member| member.footprint()),
            _ => 0,
        };
        self.server.check_buffer(drawn.iter().map(size).sum())?;
        Ok(drawn)
    }
}
