//! Directive metadata: names, valid values and storage.

use crate::config::setting::{DirectiveValue, SettingKind};
use crate::config::{Config, Support};

/// A `redis.conf` directive.
#[derive(Debug)]
pub struct ConfigDirective {
    pub name: &'static str,
    /// The legacy name, such as the `slave` spelling.
    pub alias: Option<&'static str>,
    pub kind: SettingKind,
    /// True if `CONFIG SET` cannot change the directive.
    pub(crate) immutable: bool,
    /// True if `CONFIG GET` omits the directive.
    pub(crate) hidden: bool,
    pub support: Support,
    pub(super) storage: ValueStorage,
}

/// Where a directive's value is stored.
#[derive(Debug)]
pub(super) enum ValueStorage {
    /// Stored as text in [`Config::untyped`], with this default.
    Untyped(&'static str),
    /// Stored in a typed field of [`Config`].
    Field {
        /// Formats the value for `CONFIG GET`.
        get: fn(&Config) -> String,
        /// Stores a value parsed by the directive's [`SettingKind`].
        set: fn(&mut Config, DirectiveValue<'_>),
    },
}

impl ConfigDirective {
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
            ValueStorage::Untyped(default) => config.untyped_text(self.name, default).to_owned(),
            ValueStorage::Field { get, .. } => get(config),
        }
    }

    pub(super) fn set(&self, config: &mut Config, setting: DirectiveValue<'_>) {
        match self.storage {
            ValueStorage::Untyped(_) => {
                config.untyped.insert(self.name, setting.to_string());
            }
            ValueStorage::Field { set, .. } => set(config, setting),
        }
    }
}
