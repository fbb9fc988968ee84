//! The stable form of the lines with which `redis-cli --cluster fix` assigns uncovered slots. It
//! prints one for each slot, in the order of a hash table.

const COVERING_PREFIX: &str = ">>> Covering slot ";
/// The start of the line that introduces each group of slots.
const GROUP_PREFIX: &str = "The following uncovered slots have ";

/// A range of slots that were assigned in the same way.
struct CoveredRange<'a> {
    first: u16,
    last: u16,
    /// The rest of the line, such as `with 127.0.0.1:7000`.
    target: &'a str,
    /// The lines about moving the slot's keys.
    moves: Vec<&'a str>,
}

impl CoveredRange<'_> {
    fn parse(line: &str) -> Option<CoveredRange<'_>> {
        let (slot, target) = line.strip_prefix(COVERING_PREFIX)?.split_once(' ')?;
        let slot = slot.parse().ok()?;
        Some(CoveredRange { first: slot, last: slot, target, moves: Vec::new() })
    }
}

pub(super) fn rewrite<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut rewritten = Vec::new();
    let mut batch: Vec<CoveredRange<'_>> = Vec::new();
    let mut is_random = false;
    for line in lines.flat_map(split_after_prompt) {
        if let Some(covered) = CoveredRange::parse(line) {
            batch.push(covered);
            continue;
        }
        if let Some(covered) = batch.last_mut()
            && line.starts_with(&format!("Moving slot {} from ", covered.first))
        {
            covered.moves.push(line);
            continue;
        }

        write_ranges(std::mem::take(&mut batch), is_random, &mut rewritten);
        if let Some(group) = line.strip_prefix(GROUP_PREFIX) {
            is_random = group.starts_with("no keys");
        }
        rewritten.push(line.to_owned());
    }
    write_ranges(batch, is_random, &mut rewritten);
    rewritten
}

/// Splits off the first slot, which shares the prompt's line if the answer is not echoed.
fn split_after_prompt(line: &str) -> Vec<&str> {
    match line.find(COVERING_PREFIX) {
        Some(start) if line.starts_with("Fix these slots ") => {
            vec![line[..start].trim_end(), &line[start..]]
        }
        _ => vec![line],
    }
}

/// Merges slots into ranges. `is_random` is true if redis-cli picked their masters at random.
fn write_ranges(mut slots: Vec<CoveredRange<'_>>, is_random: bool, out: &mut Vec<String>) {
    // redis-cli picks another master every second, which scatters the slots over thousands of ranges.
    if is_random && slots.iter().any(|slot| slot.target != slots[0].target) {
        for slot in &mut slots {
            slot.target = "with random nodes";
        }
    }
    slots.sort_by_key(|slot| slot.first);

    let mut ranges: Vec<CoveredRange<'_>> = Vec::new();
    for slot in slots {
        if let Some(range) = ranges.last_mut()
            && range.target == slot.target
            && slot.first - range.last == 1
            && range.moves.is_empty()
            && slot.moves.is_empty()
        {
            range.last = slot.last;
        } else {
            ranges.push(slot);
        }
    }

    for CoveredRange { first, last, target, mut moves } in ranges {
        if first == last {
            out.push(format!("{COVERING_PREFIX}{first} {target}"));
        } else {
            out.push(format!(">>> Covering slots {first}-{last} {target}"));
        }
        moves.sort_unstable();
        out.extend(moves.into_iter().map(str::to_owned));
    }
}
