//! LZF decompression. Redis compresses RDB strings longer than 20 bytes with LZF.

/// The maximum compression ratio. A three-byte back reference expands to at most 264 bytes.
pub(super) const RATIO_MAX: usize = 88;

/// Decompresses LZF data. Returns `None` unless the output is exactly `length` bytes.
pub(super) fn decompress(packed: &[u8], length: usize) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let mut input = packed.iter().copied();
    while let Some(control) = input.next() {
        if control < 0x20 {
            // A run of `control + 1` literal bytes.
            for _ in 0..=control {
                out.push(input.next()?);
            }
        } else {
            // A back reference. The top three bits hold its length minus 2. If they are all set,
            // the next byte is added.
            let mut count = usize::from(control >> 5);
            if count == 0b111 {
                count += usize::from(input.next()?);
            }
            count += 2;

            // The low five bits and the next byte hold the distance minus 1.
            let distance = usize::from(u16::from_be_bytes([control & 0x1f, input.next()?])) + 1;
            let start = out.len().checked_sub(distance)?;

            // Copy byte by byte, because the source may overlap the output.
            for index in start..start + count {
                out.push(*out.get(index)?);
            }
        }

        if out.len() > length {
            return None;
        }
    }
    (out.len() == length).then_some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_and_copies_are_unpacked() {
        assert_eq!(decompress(b"\x01ab\x20\x01", 5).as_deref(), Some(b"ababa".as_slice()));
        assert_eq!(decompress(b"\x00a\xe0\x0b\x00", 21).as_deref(), Some([b'a'; 21].as_slice()));
    }

    #[test]
    fn invalid_or_truncated_input_is_rejected() {
        assert_eq!(decompress(b"\x00a\x20\x05", 4), None);
        assert_eq!(decompress(b"\x05abc", 6), None);
        assert_eq!(decompress(b"\x00a", 2), None);
    }
}
