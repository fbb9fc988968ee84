//! The payload format of FUNCTION DUMP and FUNCTION RESTORE, which is a sequence of library
//! sources.

use super::write::string;
use super::{RestoreError, decode, with_footer};

/// The opcode that precedes each library.
const OPCODE_FUNCTION: u8 = 0xf5;

/// Serialises library sources as a payload with the given RDB version.
#[must_use]
pub fn dump_libraries<'a>(codes: impl Iterator<Item = &'a [u8]>, version: u16) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_libraries(codes, &mut bytes);
    with_footer(bytes, version)
}

/// Writes library sources in the format shared by payloads and RDB files.
pub(super) fn write_libraries<'a>(codes: impl Iterator<Item = &'a [u8]>, out: &mut Vec<u8>) {
    for code in codes {
        out.push(OPCODE_FUNCTION);
        string(out, code);
    }
}

/// Extracts the library sources from a FUNCTION DUMP payload.
///
/// # Errors
/// Fails if the payload is newer than `version`, is corrupt or contains anything other than
/// libraries.
#[cfg(test)]
pub(crate) fn restore_libraries(bytes: &[u8], version: u16) -> Result<Vec<Vec<u8>>, RestoreError> {
    restore_libraries_with_limit(bytes, |found| found <= version, u64::MAX)
        .unwrap_or(Err(RestoreError::Value))
}

/// Deserialises a FUNCTION DUMP payload whose RDB version `accepts` allows. Returns `None` as soon
/// as the sources exceed `limit` bytes.
pub fn restore_libraries_with_limit(
    bytes: &[u8],
    accepts: impl FnOnce(u16) -> bool,
    limit: u64,
) -> Option<Result<Vec<Vec<u8>>, RestoreError>> {
    decode(bytes, accepts, limit, |reader, _| {
        let mut codes = Vec::new();
        while let Some([kind]) = reader.array() {
            if kind != OPCODE_FUNCTION {
                return None;
            }
            codes.push(reader.string()?);
        }
        Some(codes)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_round_trip() {
        let codes = [b"#!lua name=a\n".repeat(20), b"#!lua name=b\n".to_vec(), b"12".to_vec()];
        let bytes = dump_libraries(codes.iter().map(Vec::as_slice), 10);
        assert_eq!(restore_libraries(&bytes, 11), Ok(codes.to_vec()));
        assert_eq!(
            restore_libraries(&bytes, 9),
            Err(RestoreError::Footer),
            "the payload version is too new"
        );
        assert_eq!(restore_libraries(&bytes[1..], 11), Err(RestoreError::Footer));
        assert_eq!(restore_libraries(&dump_libraries([].into_iter(), 10), 10), Ok(Vec::new()));
    }
}
