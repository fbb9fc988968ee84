//! Directive metadata: names, valid values and storage.

use crate::config::setting::{Setting, SettingKind};
use crate::config::{Config, Support};

/// A `redis.conf` directive.
#[derive(Debug)]
pub struct Directive {
    pub name: &'static str,
    /// The legacy name, such as the `slave` spelling.
    pub alias: Option<&'static str>,
    pub kind: SettingKind,
    /// True if `CONFIG SET` cannot change the directive.
    pub fixed: bool,
    /// True if `CONFIG GET` omits the directive.
    pub hidden: bool,
    pub support: Support,
    pub(super) storage: ValuePlace,
}

/// Where a directive's value is stored.
#[derive(Debug)]
pub(super) enum ValuePlace {
    /// Stored as text in [`Config::kept`], with this default.
    Kept(&'static str),
    /// Stored in a typed field of [`Config`].
    Field {
        /// Formats the value for `CONFIG GET`.
        get: fn(&Config) -> String,
        /// Stores a value parsed by the directive's [`SettingKind`].
        set: fn(&mut Config, Setting<'_>),
    },
}

impl Directive {
    /// Returns true if `name` is the directive's name or alias, ignoring case.
    #[must_use]
    pub fn has_name(&self, name: &str) -> bool {
        self.names().any(|known| known.eq_ignore_ascii_case(name))
    }

    /// Iterates over the name and the alias, if any.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.name).chain(self.alias)
    }

    /// Returns true if the directive affects the simulation.
    #[must_use]
    pub const fn is_modelled(&self) -> bool {
        matches!(self.support, Support::Modelled)
    }

    pub(super) fn get(&self, config: &Config) -> String {
        match self.storage {
            ValuePlace::Kept(default) => config.kept_text(self.name, default).to_owned(),
            ValuePlace::Field { get, .. } => get(config),
        }
    }

    pub(super) fn set(&self, config: &mut Config, setting: Setting<'_>) {
        match self.storage {
            ValuePlace::Kept(_) => {
                config.kept.insert(self.name, setting.to_string());
            }
            ValuePlace::Field { set, .. } => set(config, setting),
        }
    }
}
