//! Libraries of functions, as FUNCTION DUMP writes them and FUNCTION RESTORE reads them: their texts, one behind the other.

use super::write::string;
use super::{CHECKSUM, Unreadable, decode};

/// What stands before the text of a library.
const LIBRARY: u8 = 0xf5;

/// These texts with a footer, in this version of the format.
#[must_use]
pub fn dump_libraries<'a>(codes: impl Iterator<Item = &'a [u8]>, version: u16) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_libraries(codes, &mut bytes);
    bytes.extend(version.to_le_bytes());
    let checksum = CHECKSUM.checksum(&bytes);
    bytes.extend(checksum.to_le_bytes());
    bytes
}

/// Writes texts as they stand in a file, too.
pub(super) fn write_libraries<'a>(codes: impl Iterator<Item = &'a [u8]>, out: &mut Vec<u8>) {
    for code in codes {
        out.push(LIBRARY);
        string(out, code);
    }
}

/// The texts in what FUNCTION DUMP has written, in this version of the format or an older one.
///
/// # Errors
/// If it comes from a newer version, was damaged, or holds something else.
pub fn restore_libraries(bytes: &[u8], version: u16) -> Result<Vec<Vec<u8>>, Unreadable> {
    restore_libraries_within(bytes, version, u64::MAX).unwrap_or(Err(Unreadable::Value))
}

/// Like [`restore_libraries`], but returns `None` as soon as the texts turn out to need more than `limit` bytes.
pub fn restore_libraries_within(
    bytes: &[u8],
    version: u16,
    limit: u64,
) -> Option<Result<Vec<Vec<u8>>, Unreadable>> {
    decode(bytes, version, limit, |reader| {
        let mut codes = Vec::new();
        while let Some([kind]) = reader.array() {
            (kind == LIBRARY).then_some(())?;
            codes.push(reader.string()?);
        }
        Some(codes)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_dumped_can_be_restored() {
        let codes = [b"#!lua name=a\n".repeat(20), b"#!lua name=b\n".to_vec(), b"12".to_vec()];
        let bytes = dump_libraries(codes.iter().map(Vec::as_slice), 10);
        assert_eq!(restore_libraries(&bytes, 11), Ok(codes.to_vec()));
        assert_eq!(restore_libraries(&bytes, 9), Err(Unreadable::Footer), "it is newer");
        assert_eq!(restore_libraries(&bytes[1..], 11), Err(Unreadable::Footer));
        assert_eq!(restore_libraries(&dump_libraries([].into_iter(), 10), 10), Ok(Vec::new()));
    }
}
