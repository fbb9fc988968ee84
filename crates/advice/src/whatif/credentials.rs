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

/// Splits an override such as `config.requirepass=secret` into a directive's name and value.
fn directive_of(set: &str) -> Option<(&str, &str)> {
    set.trim().strip_prefix("config.")?.split_once('=')
}

/// Returns true if an override sets a password or a user name.
pub(super) fn is_set_by(set: &str) -> bool {
    directive_of(set).is_some_and(|(name, _)| {
        let mut names = REPLICA_PASSWORD.iter().chain(&REPLICA_USER).chain(&[PASSWORD]);
        names.any(|known| name.trim().eq_ignore_ascii_case(known))
    })
}

impl WhatifQuestion<'_> {
    /// Returns true if the listing or the settings show that clients need a password.
    pub(crate) fn needs_password(&self) -> bool {
        self.cluster.deployment.needs_password || self.credential(&[PASSWORD]).is_some()
    }

    /// Returns the last value of a directive unless it is empty, and whether an override set it.
    fn credential(&self, names: &[&str]) -> Option<(String, bool)> {
        let conf = self.redis_conf.as_deref().and_then(|name| (self.files)(name).ok());
        let conf = String::from_utf8_lossy(conf.as_deref().unwrap_or_default());
        let lines = conf.lines().filter_map(|line| line.trim().split_once(char::is_whitespace));
        let lines = lines.map(|directive| (directive, false));
        let overrides = self.set.iter().filter_map(|set| Some((directive_of(set)?, true)));
        let is_named = |name: &str| names.iter().any(|it| name.trim().eq_ignore_ascii_case(it));
        let ((_, value), is_override) = lines.chain(overrides).rfind(|it| is_named(it.0.0))?;
        let value = value.trim().trim_matches(['"', '\'']);
        (!value.is_empty()).then(|| (value.to_owned(), is_override))
    }

    /// Checks that replicas can authenticate with their masters.
    ///
    /// # Errors
    /// Fails if the redis.conf and the overrides require a password that replicas do not send.
    pub fn check_credentials(&self) -> Result<(), CredentialError> {
        let find = |names: &[&str]| self.credential(names);
        let has_replicas = self.cluster.nodes.iter().any(|node| node.master().is_some());
        match (find(&[PASSWORD]).filter(|_| has_replicas), find(&REPLICA_PASSWORD)) {
            (Some(_), None) => Err(CredentialError::Missing),
            // An override may be a placeholder that only confirms that the password is set.
            (Some((required, false)), Some((sent, false)))
                if required != sent && find(&REPLICA_USER).is_none() =>
            {
                Err(CredentialError::Different)
            }
            _ => Ok(()),
        }
    }
}
