//! Checks whether the passwords in the settings let replicas authenticate with their masters. The
//! passwords themselves never reach the simulated servers.

use sim_scenario::{FileSource, draft};

const PASSWORD: &str = "requirepass";
const REPLICA_PASSWORD: [&str; 2] = ["masterauth", "primaryauth"];
const REPLICA_USER: [&str; 2] = ["masteruser", "primaryuser"];
/// Limits the work on a redis.conf that includes itself.
const FILES_MAX: usize = 64;

/// A password setting that keeps replicas from syncing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    #[error(
        "`requirepass` is set without `masterauth`: replicas cannot sync, so a failed master is \
         not replaced and its keys have no copy"
    )]
    Missing,
    #[error(
        "`masterauth` differs from `requirepass`: replicas cannot sync, so a failed master is not \
         replaced and its keys have no copy"
    )]
    Different,
}

/// A password or a user name in the settings.
struct Credential {
    name: String,
    value: String,
    is_override: bool,
}

fn is_one_of(name: &str, names: &[&str]) -> bool {
    names.iter().any(|known| name.trim().eq_ignore_ascii_case(known))
}

/// Splits an override such as `config.requirepass=secret` into a directive's name and value.
fn directive_of(set: &str) -> Option<(&str, &str)> {
    set.trim().strip_prefix("config.")?.split_once('=')
}

fn is_credential(name: &str) -> bool {
    is_one_of(name, &[PASSWORD])
        || is_one_of(name, &REPLICA_PASSWORD)
        || is_one_of(name, &REPLICA_USER)
}

fn unquoted(value: &str) -> &str {
    value.trim().trim_matches(['"', '\''])
}

/// The passwords and user names in a cluster's settings.
#[derive(Default)]
pub struct Credentials {
    /// A later entry replaces an earlier one with the same name.
    entries: Vec<Credential>,
    files_read: usize,
}

impl Credentials {
    /// Reads a redis.conf, and then scenario overrides in the form `key=value`.
    #[must_use]
    pub fn read(conf: Option<&str>, files: &dyn FileSource, overrides: &[String]) -> Credentials {
        let mut credentials = Credentials::default();
        if let Some(name) = conf {
            credentials.read_file(name, files);
        }
        for (name, value) in overrides.iter().filter_map(|set| directive_of(set)) {
            if is_credential(name) {
                let value = unquoted(value).to_owned();
                credentials.entries.push(Credential {
                    name: name.into(),
                    value,
                    is_override: true,
                });
            }
        }
        credentials
    }

    fn read_file(&mut self, file: &str, files: &dyn FileSource) {
        // Errors in the files are reported when the settings are loaded.
        self.files_read += 1;
        let Ok(bytes) = files.read(file) else { return };

        for line in draft::decode(&bytes).lines() {
            let Some((name, value)) = line.trim().split_once(char::is_whitespace) else { continue };
            if is_credential(name) {
                let value = unquoted(value).to_owned();
                self.entries.push(Credential { name: name.into(), value, is_override: false });
            } else if name.eq_ignore_ascii_case("include") && self.files_read < FILES_MAX {
                self.read_file(unquoted(value), files);
            }
        }
    }

    /// Returns true if an override sets a password or a user name.
    pub(crate) fn are_set_by(set: &str) -> bool {
        directive_of(set).is_some_and(|(name, _)| is_credential(name))
    }

    pub(crate) fn has_password(&self) -> bool {
        self.get(&[PASSWORD]).is_some()
    }

    /// Returns the last value of the directive with one of `names`, unless it is empty.
    fn get(&self, names: &[&str]) -> Option<&Credential> {
        let last = self.entries.iter().rfind(|entry| is_one_of(&entry.name, names));
        last.filter(|entry| !entry.value.is_empty())
    }

    /// Returns the reason why a replica with these settings cannot authenticate, if there is one.
    pub(crate) fn error(&self) -> Option<CredentialError> {
        let required = self.get(&[PASSWORD])?;
        let Some(sent) = self.get(&REPLICA_PASSWORD) else { return Some(CredentialError::Missing) };

        // An override may be a placeholder that only confirms that the password is set.
        if required.is_override || sent.is_override {
            return None;
        }
        if required.value != sent.value && self.get(&REPLICA_USER).is_none() {
            return Some(CredentialError::Different);
        }
        None
    }
}
