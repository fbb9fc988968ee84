//! Checks the passwords in the settings. The simulated servers run without them, which is only
//! faithful if the replicas can authenticate with their masters.

use crate::whatif::WhatifQuestion;

const PASSWORD: &str = "requirepass";
const REPLICA_PASSWORD: [&str; 2] = ["masterauth", "primaryauth"];
const REPLICA_USER: [&str; 2] = ["masteruser", "primaryuser"];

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

/// Returns true if an override sets a password or a user name.
pub(super) fn is_set_by(set: &str) -> bool {
    let Some((name, _)) = directive_of(set) else { return false };
    is_one_of(name, &[PASSWORD])
        || is_one_of(name, &REPLICA_PASSWORD)
        || is_one_of(name, &REPLICA_USER)
}

impl WhatifQuestion<'_> {
    /// Returns true if the listing or the settings show that clients need a password.
    pub(crate) fn needs_password(&self) -> bool {
        self.cluster.deployment.needs_password || self.credential(&[PASSWORD]).is_some()
    }

    /// Returns the last value of the directive with one of `names`, unless it is empty. A `--set`
    /// override takes precedence over redis.conf.
    fn credential(&self, names: &[&str]) -> Option<Credential> {
        let conf = self.redis_conf.as_deref().and_then(|name| (self.files)(name).ok());
        let conf = String::from_utf8_lossy(conf.as_deref().unwrap_or_default());
        let in_conf = conf
            .lines()
            .filter_map(|line| line.trim().split_once(char::is_whitespace))
            .rfind(|(name, _)| is_one_of(name, names));
        let in_overrides = self
            .set
            .iter()
            .filter_map(|set| directive_of(set))
            .rfind(|(name, _)| is_one_of(name, names));

        let (_, value) = in_overrides.or(in_conf)?;
        let value = value.trim().trim_matches(['"', '\'']);
        if value.is_empty() {
            return None;
        }
        Some(Credential { value: value.to_owned(), is_override: in_overrides.is_some() })
    }

    /// Checks that replicas can authenticate with their masters.
    ///
    /// # Errors
    /// Fails if the redis.conf and the overrides require a password that replicas do not send.
    pub fn check_credentials(&self) -> Result<(), CredentialError> {
        let Some(required) = self.credential(&[PASSWORD]) else { return Ok(()) };
        let has_replicas = self.cluster.nodes.iter().any(|node| node.master().is_some());
        if !has_replicas {
            return Ok(());
        }

        let sent = self.credential(&REPLICA_PASSWORD).ok_or(CredentialError::Missing)?;
        // An override may be a placeholder that only confirms that the password is set.
        if required.is_override || sent.is_override {
            return Ok(());
        }
        if required.value != sent.value && self.credential(&REPLICA_USER).is_none() {
            return Err(CredentialError::Different);
        }
        Ok(())
    }
}
