//! Maps a real Redis or Valkey release, or a version string entered by the user, to a modelled
//! version.

use std::cmp::{Ordering, Reverse};

use thiserror::Error;

use crate::rules::version::Release::{self, Redis, Valkey};
use crate::rules::{Rule, Since, Version};

/// Redis Cluster first shipped in Redis 3.0.
const FIRST_REDIS: u8 = 3;
/// Valkey was forked from Redis 7.2.
const FIRST_VALKEY: u8 = 7;
/// A sanity limit on the minor version, far above that of any real release.
const MINOR_MAX: u8 = 40;

/// The result of resolving a version string.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedVersion {
    /// The canonical name, from [`Version::ALL`] or [`Version::PATCHES`].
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
        if let Some((name, version)) = Version::with_patches().find(|(name, _)| *name == text) {
            return Ok(ResolvedVersion { name, version, note: None });
        }

        let release = parse(text)?;
        let (name, version) = Version::nearest(release);
        let mut note = note(text, release, name, version);
        if let Some(warning) = later_fixes_warning(release, version) {
            note += &warning;
        }
        Ok(ResolvedVersion { name, version, note: Some(note) })
    }

    /// Returns the modelled version that best matches a release. Prefers a version
    /// with identical cluster rules, and falls back to the closest version number.
    #[must_use]
    pub fn nearest(release: Release) -> (&'static str, Version) {
        patch_model(release)
            .or_else(|| with_same_rules(release))
            .unwrap_or_else(|| nearest_by_number(release))
    }

    /// Returns the canonical name of this version's release.
    #[must_use]
    pub fn name(self) -> &'static str {
        Version::nearest(self.release()).0
    }

    /// Returns the name in [`Version::ALL`] that has this version's major and minor number.
    #[must_use]
    pub fn series_name(self) -> &'static str {
        nearest_by_number(self.release()).0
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

/// Returns the major and minor version.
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

/// Returns the newest modelled patch release in the series of `release` that is not after it.
fn patch_model(release: Release) -> Option<(&'static str, Version)> {
    let candidates = Version::with_patches().filter(|(_, model)| {
        is_same_series(model.release(), release) && model.release().number() <= release.number()
    });
    candidates.max_by_key(|(_, model)| model.release().number())
}

fn is_same_series(one: Release, other: Release) -> bool {
    is_valkey(one) == is_valkey(other) && series(one) == series(other)
}

/// Returns the modelled version with the closest version number. In case of a tie, the newer
/// version wins.
fn nearest_by_number(release: Release) -> (&'static str, Version) {
    let (major, minor) = series(release);
    // Valkey 7.2 behaves like Redis 7.2, so match it against the modelled Redis versions.
    let candidates = models(is_valkey(release) && major > FIRST_VALKEY);

    let nearest = candidates.min_by_key(|(_, version)| {
        let (model_major, model_minor) = series(version.release());
        // The closest model is the last of an older major version, or the first of a newer one.
        let ideal_minor = match model_major.cmp(&major) {
            Ordering::Less => u8::MAX,
            Ordering::Equal => minor,
            Ordering::Greater => 0,
        };
        let newest_first = Reverse((model_major, model_minor));
        (model_major.abs_diff(major), model_minor.abs_diff(ideal_minor), newest_first)
    });
    nearest.unwrap_or(Version::ALL[0])
}

/// Finds a modelled version with the same cluster rules as `release`. Returns `None` for releases
/// newer than all modelled versions, since their rules are unknown.
fn with_same_rules(release: Release) -> Option<(&'static str, Version)> {
    if is_newer_than_models(release) {
        return None;
    }
    let mut candidates = std::iter::once(nearest_by_number(release))
        .chain(Version::ALL)
        .chain(Version::PATCHES.into_iter().rev());
    candidates.find(|(_, model)| model.has_rules_of(release))
}

/// The components of a version string.
struct VersionParts<'a> {
    /// The product name, which may be empty.
    product: &'a str,
    major: u8,
    minor: Option<u8>,
    patch: Option<u8>,
}

/// Parses a version string, and fills in the product and the numbers that it omits.
fn parse(text: &str) -> Result<Release, UnknownVersion> {
    let lowercase = text.trim().to_ascii_lowercase();
    let Some(VersionParts { product, major, minor, patch }) = split_version(&lowercase) else {
        return Err(UnknownVersion::NoSuchRelease(text.to_owned()));
    };
    let is_valkey = match product {
        "redis" => false,
        "valkey" => true,
        "" => implies_valkey(major, minor),
        _ => return Err(UnknownVersion::NoSuchRelease(text.to_owned())),
    };
    if !is_valkey && (1..FIRST_REDIS).contains(&major) {
        return Err(UnknownVersion::BeforeCluster(text.to_owned()));
    }

    // A bare major version means its newest modelled series.
    let minor = minor.or_else(|| modelled_minors(is_valkey, major).last()).unwrap_or(0);

    // Also accept the next major version, which may have been released since this binary was built.
    let first_major = if is_valkey { FIRST_VALKEY } else { FIRST_REDIS };
    let last_major = newest_major(is_valkey) + 1;
    if !(first_major..=last_major).contains(&major) || minor > MINOR_MAX {
        return Err(UnknownVersion::NoSuchRelease(text.to_owned()));
    }

    // A series, such as `7.2`, means the patch release that models it.
    let product = if is_valkey { Valkey } else { Redis };
    let (_, model) = nearest_by_number(product(major, minor, 0));
    let (.., modelled_patch) = model.release().number();
    Ok(product(major, minor, patch.unwrap_or(modelled_patch)))
}

/// Splits a lowercase version string such as `redis-v7.2.4` or `7.x`.
fn split_version(text: &str) -> Option<VersionParts<'_>> {
    let first_digit = text.find(|c: char| c.is_ascii_digit())?;
    let (prefix, number) = text.split_at(first_digit);
    let product = prefix.strip_suffix('v').unwrap_or(prefix).trim_end_matches(['-', '_', ':', ' ']);

    // Ignore build suffixes, as in `7.2.4-alpine` or `8.0-rc1`.
    let number = number.split_once('-').map_or(number, |(number, _)| number);
    let number = number.strip_suffix(".x").unwrap_or(number);

    let parts: Vec<u8> = number.split('.').map(|part| part.parse().ok()).collect::<Option<_>>()?;
    if parts.len() > 3 {
        return None;
    }
    Some(VersionParts {
        product,
        major: *parts.first()?,
        minor: parts.get(1).copied(),
        patch: parts.get(2).copied(),
    })
}

/// Returns true for a version number that only exists in Valkey, such as 8.1 or 9.x.
fn implies_valkey(major: u8, minor: Option<u8>) -> bool {
    let is_redis_model = is_modelled(false, major, minor);
    let is_valkey_model = is_modelled(true, major, minor);
    let is_newer_than_redis = major > newest_major(false);
    !is_redis_model && (is_valkey_model || is_newer_than_redis)
}

fn is_modelled(valkey: bool, major: u8, minor: Option<u8>) -> bool {
    modelled_minors(valkey, major).any(|modelled| minor.is_none_or(|minor| minor == modelled))
}

/// Returns the modelled minor versions of a major version, oldest first.
fn modelled_minors(valkey: bool, major: u8) -> impl Iterator<Item = u8> {
    models(valkey)
        .map(|(_, model)| series(model.release()))
        .filter(move |&(model_major, _)| model_major == major)
        .map(|(_, minor)| minor)
}

fn newest_major(valkey: bool) -> u8 {
    let (_, newest) = newest_of(valkey);
    let (major, _) = series(newest.release());
    major
}

/// Names the rules that `model` has but that an earlier patch release of its series lacks.
fn later_fixes_warning(release: Release, model: Version) -> Option<String> {
    if series(release) != series(model.release()) {
        return None;
    }
    let lacking = Rule::ALL.iter().filter(|rule| model.has(**rule) && !rule.is_in(release));
    let changes: Vec<String> =
        lacking.map(|rule| format!("\"-{}\"", rule.display_name())).collect();
    if changes.is_empty() {
        return None;
    }
    Some(format!(". To remove fixes that {release} lacks, set `rules = [{}]`", changes.join(", ")))
}

/// Explains that the user's `text`, which denotes `release`, runs as the model `name`.
fn note(text: &str, release: Release, name: &str, version: Version) -> String {
    let model = format!("`{name}` ({})", version.title());
    let (major, minor) = series(release);
    if (major, minor) == series(version.release()) {
        return format!("version `{text}` runs as {model}");
    }

    let note = format!("version `{text}` is not modelled; using the nearest model, {model}");
    let (_, oldest_model) = Version::ALL[0];
    let (oldest_major, _) = series(oldest_model.release());
    if major < oldest_major {
        return format!(
            "{note}. Redis {major} is much older than every model, so replication, commands and \
             logs will differ from the real server"
        );
    }
    if is_newer_than_models(release) {
        return format!("{note}. Later changes are not simulated");
    }
    note
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_real_version_selects_the_model_with_the_nearest_number() {
        for (model, spellings) in [
            ("6.2.3", "6.2 6 redis-6.2 6.2.1 6.0.20 5.0.14 redis-4 3.2"),
            ("6.2.6", "redis-6.2.6 v6.2.6"),
            ("6.2.14", "redis:6.2.14-alpine 6.2.20"),
            ("redis-7.0", "7.0 7.0.15 redis7.0"),
            ("redis-7.2", "7.2 7.2.x 7.2.11 7.2.13"),
            ("7.2.7", "valkey-7.2.8"),
            ("7.2.4", "v7.2.4 Redis:7.2.4-alpine"),
            ("redis-7.4", "7 7.x 7.4 7.4.7"),
            ("7.4.1", "redis-7.4.1"),
            ("redis-8.2", "8.0 8.2.1 redis-8.1"),
            ("redis-8.10", "8 8.10 8.10.2 redis-8.4 8.6 8.8 8.12 redis-9"),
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
        assert!(note("8.4").contains("is not modelled; using the nearest model, `redis-8.10`"));
        assert!(note("8.12").ends_with("Later changes are not simulated"));
    }

    #[test]
    fn a_patch_release_has_the_fixes_that_were_backported_to_it() {
        for (patch, rules) in [
            (7, &[][..]),
            (8, &[Rule::FailoverPauseEnds]),
            (10, &[Rule::FailoverPauseEnds]),
            (11, &[Rule::FailoverPauseEnds, Rule::InboundLinksTimeOut]),
        ] {
            let (name, version) = Version::nearest(Redis(6, 2, patch));
            let found: Vec<Rule> =
                Rule::ALL.iter().copied().filter(|rule| version.has(*rule)).collect();
            assert_eq!(found, rules, "{name}");
            assert_eq!(Version::resolve(name).unwrap().version, version);
            assert_eq!(version.name(), format!("6.2.{patch}"));
            assert_eq!(version.series_name(), "6.2.3");
        }
    }

    #[test]
    fn the_note_names_the_fixes_that_an_earlier_patch_release_lacks() {
        let note = |text| Version::resolve(text).unwrap().note.unwrap();
        assert!(note("7.0.12").ends_with(r#"`rules = ["-reassign-unclaimed-slots"]`"#));
        for text in ["7.0", "7.0.x", "7.0.13", "v7.2.4", "valkey-7.2.5"] {
            assert!(!note(text).contains("rules"), "{text}");
        }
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
