//! Checks whether the passwords in the settings let replicas authenticate with their masters. The
//! passwords themselves never reach the simulated servers.

use crate::file::{Directive, Directives};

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

/// The effect of the passwords in a cluster's settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Credentials {
    pub has_password: bool,
    /// The reason why a replica cannot authenticate.
    pub error: Option<CredentialError>,
}

impl Credentials {
    /// Judges the directives that set passwords and users. One that `is_placeholder` only confirms
    /// that the password is set.
    pub(crate) fn of(all: &Directives, is_placeholder: impl Fn(&Directive) -> bool) -> Credentials {
        let get = |name| all.last(name).filter(|directive| !directive.value.value.is_empty());
        let Some(required) = get("requirepass") else { return Credentials::default() };

        let error = match get("masterauth") {
            None => Some(CredentialError::Missing),
            Some(sent) if is_placeholder(required) || is_placeholder(sent) => None,
            Some(sent) if sent.value == required.value || get("masteruser").is_some() => None,
            Some(_) => Some(CredentialError::Different),
        };
        Credentials { has_password: true, error }
    }
}
