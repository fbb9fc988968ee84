//! Parsing of the `-u` option, `redis://[[user:]password@]host[:port][/database]` (cli §18.0).

use super::numbers::atoi;
use super::options::CliOptions;

/// Applies a URI to the options, returning redis-cli's error message if it is invalid.
pub(super) fn apply(options: &mut CliOptions, uri: &str) -> Result<(), String> {
    let scheme = "redis://";
    if uri.to_ascii_lowercase().starts_with("rediss://") {
        return Err("rediss:// is only supported when redis-cli is compiled with OpenSSL\n".into());
    }
    if !uri.to_ascii_lowercase().starts_with(scheme) {
        return Err("Invalid URI scheme\n".into());
    }

    let mut rest = &uri[scheme.len()..];
    if let Some((user_info, after)) = rest.split_once('@') {
        if let Some((user, password)) = user_info.split_once(':') {
            options.credentials.user = Some(percent_decode(user)?);
            options.credentials.password = Some(percent_decode(password)?);
        } else {
            options.credentials.password = Some(percent_decode(user_info)?);
        }
        rest = after;
    }

    let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
    if let Some((host, port)) = authority.split_once(':') {
        options.address.host = host.to_owned();
        options.address.port = atoi(port);
    } else if !authority.is_empty() {
        options.address.host = authority.to_owned();
    }
    if !database.is_empty() {
        options.database = atoi(database);
    }
    Ok(())
}

/// Decodes a part of a URI.
///
/// # Errors
/// Returns redis-cli's message for an invalid encoding.
pub fn percent_decode(text: &str) -> Result<String, String> {
    let mut decoded = Vec::new();
    let mut rest = text.as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        if byte != b'%' {
            decoded.push(byte);
            rest = after;
            continue;
        }
        let digits = after.get(..2).ok_or("Incomplete URI encoding\n")?;
        let digits = std::str::from_utf8(digits).ok().filter(|text| !text.starts_with('+'));
        let code = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        decoded.push(code.ok_or("Illegal character in URI encoding\n")?);
        rest = &after[2..];
    }
    Ok(String::from_utf8_lossy(&decoded).into_owned())
}

#[cfg(test)]
mod tests {
    use crate::redis_cli::ShellEnvironment;
    use crate::redis_cli::options::{CliOptions, OptionError};
    use crate::redis_cli::release::CliRelease;

    fn parse(uri: &str) -> Result<CliOptions, OptionError> {
        CliOptions::parse(
            &["-u".to_owned(), uri.to_owned()],
            &ShellEnvironment::default(),
            CliRelease::ANY,
        )
    }

    #[test]
    fn parses_all_uri_components_18_0() {
        let options = parse("redis://me:p%40ss@example:7000/2").unwrap();
        assert_eq!(options.address.to_string(), "example:7000");
        assert_eq!(options.database, 2);
        assert_eq!(options.credentials.user.as_deref(), Some("me"));
        assert_eq!(options.credentials.password.as_deref(), Some("p@ss"));
    }

    #[test]
    fn missing_uri_components_keep_defaults_18_0() {
        let options = parse("redis://secret@").unwrap();
        assert_eq!(options.address.to_string(), "127.0.0.1:6379");
        assert_eq!(options.credentials.password.as_deref(), Some("secret"));
        assert_eq!(parse("redis:///3").unwrap().database, 3);
    }

    #[test]
    fn invalid_uri_is_rejected_18_0() {
        for (uri, text) in [
            ("http://x", "Invalid URI scheme\n"),
            ("redis://a%4@x", "Incomplete URI encoding\n"),
            ("redis://a%zz@x", "Illegal character in URI encoding\n"),
        ] {
            std::assert_matches!(parse(uri), Err(OptionError::Error(error)) if error == text, "{uri}");
        }
    }
}
