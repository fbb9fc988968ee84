//! Maps a real Redis or Valkey release, or a version string entered by the user, to a modelled
//! version.

use std::cmp::{Ordering, Reverse};
use std::str::FromStr;

use thiserror::Error;

use crate::rules::release::Release::{self, Redis, Valkey};
use crate::rules::{Rule, Version};

/// Redis Cluster first shipped in Redis 3.0.
const FIRST_REDIS: u8 = 3;
/// Valkey was forked from Redis 7.2.
const FIRST_VALKEY: u8 = 7;
/// A sanity limit on the minor version, far above that of any real release.
const MINOR_MAX: u8 = 40;

/// The series that a major version alone means. Scenarios rely on these, so a newer model must not
/// change them.
const SHORT_NAMES: [Release; 6] = [
    Redis(6, 2, 3),
    Redis(7, 4, 7),
    Redis(8, 10, 2),
    Valkey(7, 2, 7),
    Valkey(8, 1, 8),
    Valkey(9, 1, 2),
];

/// The only modelled series for which neither a server nor its source was available.
const UNVERIFIED_SERIES: Release = Redis(8, 4, 0);

/// The result of resolving a version string.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedVersion {
    /// The canonical name, from [`Version::all_with_patches`].
    pub name: &'static str,
    pub version: Version,
    /// A note that tells the user which modelled version was chosen. This is `None` if the input
    /// is a canonical name or the model's exact release, unless that model is approximate.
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
    PredatesCluster(String),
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
    /// `valkey:8.0.2-alpine`, to the closest modelled version.
    ///
    /// # Errors
    /// Fails if `text` is not a Redis or Valkey release that supports cluster mode.
    pub fn resolve(text: &str) -> Result<ResolvedVersion, UnknownVersion> {
        let release = text.parse()?;
        let (name, version) = Version::nearest(release);
        Ok(ResolvedVersion { name, version, note: substitution_note(text, release, name, version) })
    }

    /// Returns the modelled version that best matches a release. It is in the same series if that
    /// series has a model.
    #[must_use]
    pub fn nearest(release: Release) -> (&'static str, Version) {
        patch_model(release).unwrap_or_else(|| series_model(release))
    }

    /// Returns the canonical name of this version's release.
    #[must_use]
    pub fn name(self) -> &'static str {
        Version::nearest(self.release()).0
    }

    /// Returns the name in [`Version::one_per_series`] that has this version's product and major
    /// and minor number.
    #[must_use]
    pub fn series_name(self) -> &'static str {
        series_model(self.release()).0
    }

    /// Returns the name of the newest modelled Redis version.
    #[must_use]
    pub fn newest() -> &'static str {
        newest_of(false).0
    }
}

impl Release {
    /// Returns true if this release's series has a model that was compared with a real server.
    #[must_use]
    pub fn has_verified_model(self) -> bool {
        let (_, model) = series_model(self);
        self.is_in_series_of(model.release()) && !self.is_in_series_of(UNVERIFIED_SERIES)
    }

    /// Returns true if `text` is a version string with a patch number, such as `redis-7.4.7`.
    #[must_use]
    pub fn has_patch_number(text: &str) -> bool {
        split_version(text.trim()).is_some_and(|parts| parts.patch.is_some())
    }
}

fn is_valkey(release: Release) -> bool {
    matches!(release, Valkey(..))
}

fn newest_of(valkey: bool) -> (&'static str, Version) {
    let newest =
        Version::ALL.into_iter().rfind(|(_, version)| is_valkey(version.release()) == valkey);
    newest.unwrap_or(Version::ALL[0])
}

fn is_newer_than_models(release: Release) -> bool {
    let (_, newest) = newest_of(is_valkey(release));
    release.series() > newest.release().series()
}

/// Returns the newest modelled patch release in the series of `release` that is not after it.
fn patch_model(release: Release) -> Option<(&'static str, Version)> {
    let candidates = Version::all_with_patches().filter(|(_, model)| {
        model.release().is_in_series_of(release) && model.release().number() <= release.number()
    });
    candidates.max_by_key(|(_, model)| model.release().number())
}

/// Returns the model of the product's series with the closest version number. In case of a tie, the
/// newer series wins.
fn series_model(release: Release) -> (&'static str, Version) {
    let (major, minor, _) = release.number();
    let candidates = Version::one_per_series()
        .filter(|(_, version)| is_valkey(version.release()) == is_valkey(release));

    let nearest = candidates.min_by_key(|(_, version)| {
        let (model_major, model_minor, _) = version.release().number();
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

/// The components of a version string.
struct VersionParts<'a> {
    /// The product name, which may be empty.
    product: &'a str,
    major: u8,
    minor: Option<u8>,
    patch: Option<u8>,
}

/// Parses a version string, and fills in the product and the numbers that it omits.
impl FromStr for Release {
    type Err = UnknownVersion;

    fn from_str(text: &str) -> Result<Release, UnknownVersion> {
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
            return Err(UnknownVersion::PredatesCluster(text.to_owned()));
        }
        let minor = minor.or_else(|| minor_of_short_name(is_valkey, major)).unwrap_or(0);

        // Also accept the next major version, which may have been released since this binary was
        // built.
        let first_major = if is_valkey { FIRST_VALKEY } else { FIRST_REDIS };
        let last_major = newest_major(is_valkey) + 1;
        if !(first_major..=last_major).contains(&major) || minor > MINOR_MAX {
            return Err(UnknownVersion::NoSuchRelease(text.to_owned()));
        }

        // A series, such as `7.2`, means the patch release that models it.
        let product = if is_valkey { Valkey } else { Redis };
        let (_, model) = series_model(product(major, minor, 0));
        let (.., modelled_patch) = model.release().number();
        Ok(product(major, minor, patch.unwrap_or(modelled_patch)))
    }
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

/// Returns true for a number that means Valkey without a product name: 8.1, and 9 or later. Like
/// [`SHORT_NAMES`], this must not change with a newer model.
fn implies_valkey(major: u8, minor: Option<u8>) -> bool {
    matches!((major, minor), (8, Some(1)) | (9.., _))
}

fn minor_of_short_name(valkey: bool, major: u8) -> Option<u8> {
    let of_product = SHORT_NAMES.into_iter().filter(|&release| is_valkey(release) == valkey);
    let (_, minor, _) = of_product.map(Release::number).find(|number| number.0 == major)?;
    Some(minor)
}

fn newest_major(valkey: bool) -> u8 {
    let (_, newest) = newest_of(valkey);
    let (major, ..) = newest.release().number();
    major
}

/// Explains that the user's `text`, which denotes `release`, runs as the model `name`. Returns
/// `None` if that is exactly what the user asked for.
fn substitution_note(text: &str, release: Release, name: &str, version: Version) -> Option<String> {
    let model = format!("`{name}` ({})", version.title());
    if release.is_in_series_of(UNVERIFIED_SERIES) {
        return Some(format!(
            "version `{text}` runs as a model of {} that was not compared with a real server",
            version.title()
        ));
    }
    if release.is_in_series_of(version.release()) {
        if text == name || release == version.release() && Release::has_patch_number(text) {
            return None;
        }
        let fixes = later_fixes_warning(release, version).unwrap_or_default();
        return Some(format!("version `{text}` runs as {model}{fixes}"));
    }

    let note = format!("version `{text}` is not modelled; using the nearest model, {model}");
    let (major, ..) = release.number();
    let (oldest_major, ..) = Version::default().release().number();
    if major < oldest_major {
        return Some(format!(
            "{note}. Redis {major} is much older than every model, so replication, commands and \
             logs will differ from the real server"
        ));
    }
    if is_newer_than_models(release) {
        return Some(format!("{note}. Later changes are not simulated"));
    }
    Some(note)
}

/// Names the rules that `model` has but that an earlier patch release of its series lacks.
fn later_fixes_warning(release: Release, model: Version) -> Option<String> {
    let lacking = Rule::ALL.iter().filter(|rule| model.has(**rule) && !rule.is_in(release));
    let changes: Vec<String> =
        lacking.map(|rule| format!("\"-{}\"", rule.display_name())).collect();
    if changes.is_empty() {
        return None;
    }
    Some(format!(". To remove fixes that {release} lacks, set `rules = [{}]`", changes.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_real_version_selects_the_model_with_the_nearest_number() {
        for (model, spellings) in [
            ("6.2.3", "6.2 redis-6.2 6.2.1 6.0.20 5.0.14 redis-4 3.2"),
            ("6.2.14", "6.2.20"),
            ("redis-7.0", "7.0 redis7.0"),
            ("redis-7.2", "7.2 7.2.x 7.2.13"),
            ("redis-7.4", "7.x 7.4"),
            ("redis-8.0", "8.0 8.0.2"),
            ("redis-8.2", "8.2.1 redis-8.1"),
            ("redis-8.6", "8.6 8.6.0 8.6.3"),
            ("redis-8.8", "8.8"),
            ("redis-8.10", "8.10 8.10.1"),
            ("redis-8.12", "8.12 8.14 redis-9"),
            ("valkey-7.2", "valkey-7.2.5 valkey-7.2.8"),
            ("valkey-8.0", "valkey-8.0.2"),
            ("valkey-9.0", "9.0 9.0.5"),
            ("valkey-9.1", "9.1.0"),
            ("valkey-9.2", "9.2 9.2.0 valkey-10"),
        ] {
            for text in spellings.split(' ') {
                let resolved = Version::resolve(text).unwrap();
                assert_eq!(resolved.name, model, "{text}");
                assert!(resolved.note.unwrap().contains(&format!("`{model}` (")), "{text}");
            }
        }
    }

    #[test]
    fn short_names_never_change_their_meaning() {
        for (model, spellings) in [
            ("6.2.3", "6 redis-6"),
            ("redis-7.4", "7 redis-7"),
            ("redis-8.10", "8 redis-8"),
            ("valkey-7.2", "valkey-7"),
            ("valkey-8.1", "8.1 valkey-8"),
            ("valkey-9.1", "9 valkey-9"),
        ] {
            for text in spellings.split(' ') {
                assert_eq!(Version::resolve(text).unwrap().name, model, "{text}");
            }
        }
    }

    #[test]
    fn a_release_that_is_modelled_exactly_has_no_note() {
        for (name, version) in Version::all_with_patches().filter(|(name, _)| *name != "redis-8.4")
        {
            let image = format!("{}:{version}-alpine", version.product());
            for text in [name, &image] {
                assert_eq!(
                    Version::resolve(text),
                    Ok(ResolvedVersion { name, version, note: None })
                );
            }
        }
    }

    #[test]
    fn the_note_warns_about_a_poor_match() {
        let note = |text| Version::resolve(text).unwrap().note.unwrap();
        assert_eq!(note("8.10.1"), "version `8.10.1` runs as `redis-8.10` (Redis 8.10.2)");
        assert!(note("5.0").contains("Redis 5 is much older than every model"));
        for text in ["redis-8.4", "8.4.0", "8.4.2"] {
            assert!(note(text).ends_with("Redis 8.4.0 that was not compared with a real server"));
        }
        assert!(note("8.14").contains("is not modelled; using the nearest model, `redis-8.12`"));
        assert!(note("8.14").ends_with("Later changes are not simulated"));
    }

    #[test]
    fn a_patch_release_has_the_fixes_that_were_backported_to_it() {
        for (patch, rules) in [
            (7, &[][..]),
            (8, &[Rule::UnpauseAfterFailover]),
            (10, &[Rule::UnpauseAfterFailover]),
            (11, &[Rule::UnpauseAfterFailover, Rule::InboundLinkKeepalive]),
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
        for text in ["7.0", "7.0.x", "7.0.13", "valkey-7.2.5"] {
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
        assert_eq!(Version::resolve("2.8"), Err(UnknownVersion::PredatesCluster("2.8".into())));
    }
}
