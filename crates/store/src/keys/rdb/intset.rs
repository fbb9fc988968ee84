//! The intset encoding: a sorted array of integers, all stored at the width of the largest.

use std::collections::BTreeSet;

pub(super) fn write(integers: &BTreeSet<i64>) -> Vec<u8> {
    let width: u32 = if integers.iter().all(|&integer| i16::try_from(integer).is_ok()) {
        2
    } else if integers.iter().all(|&integer| i32::try_from(integer).is_ok()) {
        4
    } else {
        8
    };

    let mut out = Vec::new();
    out.extend(width.to_le_bytes());
    out.extend((integers.len() as u32).to_le_bytes());
    for integer in integers {
        out.extend(&integer.to_le_bytes()[..width as usize]);
    }
    out
}

pub(super) fn read(bytes: &[u8]) -> Option<BTreeSet<i64>> {
    let (width, rest) = bytes.split_first_chunk()?;
    let (count, content) = rest.split_first_chunk()?;
    let width = u32::from_le_bytes(*width) as usize;
    let count = u32::from_le_bytes(*count) as usize;
    if ![2, 4, 8].contains(&width) || content.len() != count.checked_mul(width)? {
        return None;
    }

    Some(content.chunks_exact(width).map(super::decode_signed).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_widest_integer_determines_the_width() {
        for (integer, width) in [(-32_768, 2), (32_768, 4), (1 << 31, 8)] {
            let integers = BTreeSet::from([0, integer]);
            let bytes = write(&integers);
            assert_eq!(bytes.len(), 8 + 2 * width);
            assert_eq!(read(&bytes), Some(integers));
            assert_eq!(read(&bytes[..bytes.len() - 1]), None);
        }
    }
}
