//! Maps a real Redis or Valkey release, or a version string entered by the user, to a modelled
//! version.

use std::cmp::Reverse;

use thiserror::Error;

use crate::rules::Since;
use crate::rules::Version;
use crate::rules::version::Release::{self, Redis, Valkey};

/// Redis Cluster first shipped in Redis 3.0.
const FIRST_REDIS: u8 = 3;
/// Valkey was forked from Redis 7.2.
const FIRST_VALKEY: u8 = 7;
/// A sanity limit on the minor version, far above that of any real release.
const MINOR_MAX: u8 = 40;

/// The result of resolving a version string.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedVersion {
    /// The canonical name, one of [`Version::ALL`].
    pub name: &'static str,
    pub version: Version,
    /// A note that tells the user which modelled version was chosen. This is `None` if the input
    /// was already a canonical name.
    pub note: Option<String>,
}

/// The error returned when a version is unknown or predates Redis Cluster.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum UnknownVersion {
    /// The input is not a version number, or no such release exists.
    #[error("unknown version `{0}`")]
    NoSuchRelease(String),
    /// The release predates Redis Cluster.
    #[error("version `{0}` has no cluster mode: Redis Cluster first shipped in Redis 3.0")]
    BeforeCluster(String),
}

impl UnknownVersion {
    /// Returns a hint that describes the accepted version formats.
    #[must_use]
    pub fn hint(&self) -> String {
        let names = Version::ALL.map(|(name, _)| name).join(", ");
        format!("use a release such as `7.2` or `valkey-8.0.2`; the modelled versions are {names}")
    }
}

impl Version {
    /// Resolves a user-supplied version string, such as `6.2`, `redis-7.4`, `v7.2.4`, `7` or
    /// `valkey:8.0.2-alpine`, to the closest modelled version. A bare major version resolves to the
    /// newest modelled version in that series.
    ///
    /// # Errors
    /// Fails if `text` is not a Redis or Valkey release that supports cluster mode.
    pub fn resolve(text: &str) -> Result<ResolvedVersion, UnknownVersion> {
        if let Some(&(name, version)) = Version::ALL.iter().find(|(name, _)| *name == text) {
            return Ok(ResolvedVersion { name, version, note: None });
        }
        let release = parse(text)?;
        let (name, version) = nearest_by_number(release);
        Ok(ResolvedVersion { name, version, note: Some(note(text, release, name, version)) })
    }

    /// Returns the modelled version that best matches a real server's release. Prefers a version
    /// with identical cluster rules, and falls back to the closest version number.
    #[must_use]
    pub fn nearest(release: Release) -> (&'static str, Version) {
        with_same_rules(release).unwrap_or_else(|| nearest_by_number(release))
    }

    /// Returns the name of the newest modelled Redis version.
    #[must_use]
    pub fn newest() -> &'static str {
        newest_of(false).0
    }
}

fn is_valkey(release: Release) -> bool {
    matches!(release, Valkey(..))
}

/// Returns the major and minor version. Patch releases do not change the cluster protocol.
fn series(release: Release) -> (u8, u8) {
    let (major, minor, _) = release.number();
    (major, minor)
}

fn models(valkey: bool) -> impl DoubleEndedIterator<Item = (&'static str, Version)> {
    Version::ALL
        .into_iter()
        .filter(move |(_, version)| Since::VALKEY.is_in(version.release()) == valkey)
}

fn newest_of(valkey: bool) -> (&'static str, Version) {
    models(valkey).next_back().unwrap_or(Version::ALL[0])
}

fn is_newer_than_models(release: Release) -> bool {
    series(release) > series(newest_of(is_valkey(release)).1.release())
}

/// Returns the modelled version with the closest version number. In case of a tie, the newer
/// version wins.
fn nearest_by_number(release: Release) -> (&'static str, Version) {
    let (major, minor) = series(release);
    // Valkey 7.2 behaves like Redis 7.2, so match it against the modelled Redis versions.
    let candidates = models(is_valkey(release) && major > FIRST_VALKEY);
    let nearest = candidates.min_by_key(|(_, version)| {
        let model = series(version.release());
        let minor = match model.0.cmp(&major) {
            std::cmp::Ordering::Less => u8::MAX,
            std::cmp::Ordering::Equal => minor,
            std::cmp::Ordering::Greater => 0,
        };
        (model.0.abs_diff(major), model.1.abs_diff(minor), Reverse(model))
    });
    nearest.unwrap_or(Version::ALL[0])
}

/// Finds a modelled version with the same cluster rules as `release`. Returns `None` for releases
/// newer than all modelled versions, since their rules are unknown.
fn with_same_rules(release: Release) -> Option<(&'static str, Version)> {
    let has_same_rules = |(_, model): &(&str, Version)| model.has_rules_of(release);
    let mut candidates = std::iter::once(nearest_by_number(release)).chain(Version::ALL);
    candidates.find(has_same_rules).filter(|_| !is_newer_than_models(release))
}

fn parse(text: &str) -> Result<Release, UnknownVersion> {
    let unknown = || UnknownVersion::NoSuchRelease(text.to_owned());
    let lowercase = text.trim().to_ascii_lowercase();
    let digits = lowercase.find(|c: char| c.is_ascii_digit()).ok_or_else(unknown)?;
    let (product, number) = lowercase.split_at(digits);
    let product = product.strip_suffix('v').unwrap_or(product);
    // Ignore build suffixes, as in `7.2.4-alpine` or `8.0-rc1`.
    let number = number.split_once('-').map_or(number, |(number, _)| number);
    let number = number.strip_suffix(".x").unwrap_or(number);
    let parts: Result<Vec<u8>, _> = number.split('.').map(str::parse).collect();
    let (major, minor, patch) = match parts.map_err(|_| unknown())?[..] {
        [major] => (major, None, 0),
        [major, minor] => (major, Some(minor), 0),
        [major, minor, patch] => (major, Some(minor), patch),
        _ => return Err(unknown()),
    };
    let of_major =
        |valkey| models(valkey).map(|(_, it)| series(it.release())).filter(|it| it.0 == major);
    let is_modelled = |valkey| of_major(valkey).any(|it| minor.is_none_or(|minor| minor == it.1));
    let newest_major = |valkey| series(newest_of(valkey).1.release()).0;
    let valkey = match product.trim_end_matches(['-', '_', ':', ' ']) {
        "redis" => false,
        "valkey" => true,
        // Versions 8.1 and 9.x only exist in Valkey.
        "" => !is_modelled(false) && (is_modelled(true) || major > newest_major(false)),
        _ => return Err(unknown()),
    };
    if !valkey && (1..FIRST_REDIS).contains(&major) {
        return Err(UnknownVersion::BeforeCluster(text.to_owned()));
    }
    let first_major = if valkey { FIRST_VALKEY } else { FIRST_REDIS };
    let minor = minor.or_else(|| of_major(valkey).next_back().map(|it| it.1)).unwrap_or(0);
    // Also accept the next major version, which may have been released since this binary was built.
    if !(first_major..=newest_major(valkey) + 1).contains(&major) || minor > MINOR_MAX {
        return Err(unknown());
    }
    Ok(if valkey { Valkey(major, minor, patch) } else { Redis(major, minor, patch) })
}

fn note(text: &str, release: Release, name: &str, version: Version) -> String {
    let model = format!("`{name}` ({})", version.title());
    let (major, minor) = series(release);
    if (major, minor) == series(version.release()) {
        return format!("version `{text}` runs as {model}");
    }
    let using = format!("version `{text}` is not modelled; using the nearest model, {model}");
    if major < series(Version::ALL[0].1.release()).0 {
        return format!(
            "{using}. Redis {major} is much older than every model, so replication, commands and logs will differ \
             from the real server"
        );
    }
    match with_same_rules(release) {
        Some((other, _)) if other != name => {
            format!(
                "{using}. For the cluster protocol of {major}.{minor}, `{other}` is the closer model"
            )
        }
        _ if is_newer_than_models(release) => format!("{using}. Later changes are not simulated"),
        _ => using,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_real_version_selects_the_model_with_the_nearest_number() {
        for (model, spellings) in [
            ("6.2.3", "6.2 6 redis-6.2 6.2.14 6.0.20 5.0.14 redis-4 3.2"),
            ("redis-7.0", "7.0 7.0.15 redis7.0"),
            ("redis-7.2", "7 redis-7.4 v7.2.4 Redis:7.2.4-alpine 7.x valkey-7.2.8"),
            ("redis-8.2", "8.0 8.2.1 redis-8.4 redis-8.1"),
            ("redis-8.10", "8 8.10 8.10.2 8.6 8.8 8.12 redis-9"),
            ("valkey-8.1", "valkey-8.0.2 valkey-8 8.1 8.1.8"),
            ("valkey-9.1", "valkey-9 valkey-9.0 9.1.2 9 valkey-10"),
        ] {
            for text in spellings.split(' ') {
                let resolved = Version::resolve(text).unwrap();
                assert_eq!(resolved.name, model, "{text}");
                assert!(resolved.note.unwrap().contains(&format!("`{model}`")), "{text}");
            }
            assert_eq!(Version::resolve(model).unwrap().note, None);
        }
    }

    #[test]
    fn the_note_warns_about_a_poor_match() {
        let note = |text| Version::resolve(text).unwrap().note.unwrap();
        assert_eq!(note("8.10.2"), "version `8.10.2` runs as `redis-8.10` (Redis 8.10.2)");
        assert!(note("5.0").contains("Redis 5 is much older than every model"));
        assert!(note("7.4").ends_with("of 7.4, `redis-8.2` is the closer model"));
        assert!(note("8.12").ends_with("Later changes are not simulated"));
    }

    #[test]
    fn invalid_versions_are_rejected() {
        for text in
            ["redis-99", "banana", "", "7.", "7.2.4.1", "valkey-6", "mysql-8", "7.999", "0", "ü7"]
        {
            assert_eq!(Version::resolve(text), Err(UnknownVersion::NoSuchRelease(text.into())));
        }
        assert_eq!(Version::resolve("2.8"), Err(UnknownVersion::BeforeCluster("2.8".into())));
    }
}
