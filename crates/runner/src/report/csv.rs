//! Writes CSV, with the quoting of RFC 4180 and Unix line endings.

use std::io::{self, Write};

/// Writes one row, quoting the fields that need it.
pub fn write_row(
    out: &mut dyn Write,
    fields: impl IntoIterator<Item = impl AsRef<str>>,
) -> io::Result<()> {
    let mut separator = "";
    for field in fields {
        let field = field.as_ref();
        if field.contains([',', '"', '\n', '\r']) {
            write!(out, "{separator}\"{}\"", field.replace('"', "\"\""))?;
        } else {
            write!(out, "{separator}{field}")?;
        }
        separator = ",";
    }
    writeln!(out)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_special_characters_are_quoted() {
        let mut out = Vec::new();
        super::write_row(&mut out, ["", "a -> b", "a,b", "\"a\"", "a\nb"]).unwrap();
        assert_eq!(out, b",a -> b,\"a,b\",\"\"\"a\"\"\",\"a\nb\"\n");
    }
}
