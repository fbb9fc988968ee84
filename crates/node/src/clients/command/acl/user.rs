//! ACL users and their passwords and permissions.

use sha2::{Digest as _, Sha256};

use crate::clients::command::Spec;
use crate::clients::command::acl::permissions::{AclPermissions, DeniedResource};
use sim_core::{Release, Since};
use sim_store::commands::error::text;

const NEW_USERS_SANITIZE_PAYLOADS: Since = Since::redis(7, 2);
pub(super) const HAS_SELECTORS: Since = Since::redis(7, 0);
/// Since Redis 7.0, ACL GETUSER omits `allkeys`, `allchannels` and `allcommands`.
const OMITS_ALL_FLAGS: Since = Since::redis(7, 0);
const DROPS_SANITIZE_FLAG: Since = Since::valkey(9, 1);

/// Returns the SHA-256 hash of a password in hex.
#[must_use]
pub fn password_hash(password: &[u8]) -> String {
    // This runs on every AUTH, and per-byte formatting is slower than the hash itself.
    let digest = Sha256::digest(password);
    let halves = digest.as_chunks().0.iter().map(|half| u128::from_be_bytes(*half));
    halves.map(|half| format!("{half:032x}")).collect()
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct AclUser {
    pub(super) is_enabled: bool,
    /// The `nopass` flag: any password is accepted.
    pub(super) nopass: bool,
    /// The `sanitize-payload` flag. It is reported but has no effect.
    sanitize_payload: bool,
    passwords: Vec<String>,
    pub(super) root: AclPermissions,
    /// Further sets of permissions. A command must be allowed by one set as a whole.
    pub(super) selectors: Vec<AclPermissions>,
}

impl AclUser {
    /// Creates a disabled user with no command or key permissions.
    pub(super) fn new(release: Release) -> AclUser {
        AclUser {
            sanitize_payload: NEW_USERS_SANITIZE_PAYLOADS.is_in(release)
                && !DROPS_SANITIZE_FLAG.is_in(release),
            root: AclPermissions::new(release),
            ..AclUser::default()
        }
    }

    /// Creates the `default` user, which has all permissions.
    pub(super) fn default_user(release: Release) -> AclUser {
        AclUser {
            is_enabled: true,
            nopass: true,
            root: AclPermissions::unrestricted(),
            ..AclUser::new(release)
        }
    }

    /// Replaces all passwords, as `requirepass` does. An empty password sets `nopass`.
    pub(super) fn set_password(&mut self, password: &str) {
        self.nopass = password.is_empty();
        self.passwords =
            if password.is_empty() { Vec::new() } else { vec![password_hash(password.as_bytes())] };
    }

    pub(super) fn is_unrestricted(&self) -> bool {
        self.root == AclPermissions::unrestricted()
    }

    pub(super) fn accepts_password(&self, password: &[u8]) -> bool {
        self.is_enabled && (self.nopass || self.passwords.contains(&password_hash(password)))
    }

    /// Checks the user's command, key and channel permissions.
    pub(super) fn check(
        &self,
        spec: &Spec,
        args: &[Vec<u8>],
        release: Release,
    ) -> Result<(), DeniedResource> {
        let Err(mut reported) = self.root.check(spec, args, release) else { return Ok(()) };
        for selector in &self.selectors {
            let Err(denial) = selector.check(spec, args, release) else { return Ok(()) };
            // The denial that passed the most checks is the most helpful one.
            if reported == DeniedResource::Command {
                reported = denial;
            }
        }
        Err(reported)
    }

    /// Returns the root permissions and all selectors.
    pub(super) fn permissions(&self) -> impl Iterator<Item = &AclPermissions> {
        std::iter::once(&self.root).chain(&self.selectors)
    }

    /// Returns true if the user may stay subscribed to a channel or pattern.
    pub(super) fn allows_channel(&self, channel: &[u8], is_pattern: bool) -> bool {
        self.permissions().any(|permissions| permissions.allows_channel(channel, is_pattern))
    }

    /// Applies one ACL SETUSER modifier.
    pub(super) fn apply_modifier(
        &mut self,
        word: &[u8],
        release: Release,
    ) -> Result<(), &'static str> {
        match text(word).to_ascii_lowercase().as_str() {
            "on" => self.is_enabled = true,
            "off" => self.is_enabled = false,
            "nopass" => {
                self.nopass = true;
                self.passwords.clear();
            }
            "resetpass" => {
                self.nopass = false;
                self.passwords.clear();
            }
            "sanitize-payload" => self.sanitize_payload = true,
            "skip-sanitize-payload" => self.sanitize_payload = false,
            "clearselectors" if HAS_SELECTORS.is_in(release) => self.selectors.clear(),
            "reset" => {
                let sanitize_payload = !DROPS_SANITIZE_FLAG.is_in(release);
                *self = AclUser { sanitize_payload, ..AclUser::new(release) };
            }
            _ => self.apply_access_modifier(word, release)?,
        }
        Ok(())
    }

    /// Applies a modifier that changes a password, adds a selector or changes the root permissions.
    fn apply_access_modifier(&mut self, word: &[u8], release: Release) -> Result<(), &'static str> {
        match word {
            [b'>', password @ ..] => self.add_password(password_hash(password)),
            [b'<', password @ ..] => self.remove_password(&password_hash(password))?,
            [b'#', hex @ ..] => self.add_password(parse_hash(hex)?),
            [b'!', hex @ ..] => self.remove_password(&parse_hash(hex)?)?,
            [b'(', rules @ .., b')'] if HAS_SELECTORS.is_in(release) => {
                let mut selector = AclPermissions::new(release);
                for rule in rules.split(|&byte| byte == b' ').filter(|rule| !rule.is_empty()) {
                    selector.apply_modifier(rule, release)?;
                }
                self.selectors.push(selector);
            }
            _ => self.root.apply_modifier(word, release)?,
        }
        Ok(())
    }

    fn add_password(&mut self, hash: String) {
        self.nopass = false;
        if !self.passwords.contains(&hash) {
            self.passwords.push(hash);
        }
    }

    fn remove_password(&mut self, hash: &str) -> Result<(), &'static str> {
        let Some(index) = self.passwords.iter().position(|known| known == hash) else {
            return Err("The password you are trying to remove from the user does not exist");
        };
        self.passwords.remove(index);
        Ok(())
    }

    pub(super) fn passwords(&self) -> &[String] {
        &self.passwords
    }

    pub(super) fn flags(&self, release: Release) -> Vec<&'static str> {
        let mut flags = vec![if self.is_enabled { "on" } else { "off" }];
        if !OMITS_ALL_FLAGS.is_in(release) {
            for (is_set, name) in self.root.flags() {
                if is_set {
                    flags.push(name);
                }
            }
        }
        if self.nopass {
            flags.push("nopass");
        }
        if self.sanitize_payload {
            flags.push("sanitize-payload");
        }
        flags
    }

    /// Formats the user as a line of ACL LIST output.
    pub(super) fn line(&self, name: &[u8]) -> String {
        let mut words = vec![format!("user {}", text(name))];
        words.push(if self.is_enabled { "on" } else { "off" }.to_owned());
        if self.nopass {
            words.push("nopass".to_owned());
        }
        if self.sanitize_payload {
            words.push("sanitize-payload".to_owned());
        }
        words.extend(self.passwords.iter().map(|hash| format!("#{hash}")));
        words.push(self.root.rules());
        words.extend(self.selectors.iter().map(|selector| format!("({})", selector.rules())));
        words.join(" ")
    }
}

/// Validates a password hash given to ACL SETUSER.
fn parse_hash(text: &[u8]) -> Result<String, &'static str> {
    let is_lowercase_hex = text.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if text.len() != 64 || !is_lowercase_hex {
        return Err(
            "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters",
        );
    }
    Ok(text.iter().map(|byte| char::from(*byte)).collect())
}
