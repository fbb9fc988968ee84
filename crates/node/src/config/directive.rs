//! What a directive is: its names, what it accepts, and where its value lives.

use crate::config::Config;
use crate::config::setting::{Setting, SettingKind};

/// One directive of redis.conf.
#[derive(Debug)]
pub struct Directive {
    /// Its name.
    pub name: &'static str,
    /// Its older name.
    pub alias: Option<&'static str>,
    /// What it accepts.
    pub kind: SettingKind,
    /// Whether CONFIG SET refuses to change it.
    pub fixed: bool,
    /// Whether CONFIG GET does not show it.
    pub hidden: bool,
    pub(super) place: ValuePlace,
}

/// Where a directive's value lives.
#[derive(Debug)]
pub(super) enum ValuePlace {
    /// As text in [`Config::kept`], with this default.
    Kept(&'static str),
    /// In a field that the node acts on.
    Field {
        /// Its value as CONFIG GET shows it.
        get: fn(&Config) -> String,
        /// Takes a value that was parsed by the directive's [`SettingKind`].
        set: fn(&mut Config, Setting<'_>),
    },
}

impl Directive {
    /// Whether it goes by this name.
    #[must_use]
    pub fn is_called(&self, name: &str) -> bool {
        let is_it = |own: &str| own.eq_ignore_ascii_case(name);
        is_it(self.name) || self.alias.is_some_and(is_it)
    }

    /// Its name and its alias.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.name).chain(self.alias)
    }

    /// Whether a virtual node does anything else depending on its value.
    #[must_use]
    pub const fn is_acted_on(&self) -> bool {
        matches!(self.place, ValuePlace::Field { .. })
    }

    pub(super) fn get(&self, config: &Config) -> String {
        match self.place {
            ValuePlace::Kept(default) => match config.kept.get(self.name) {
                Some(text) => text.clone(),
                None => default.to_owned(),
            },
            ValuePlace::Field { get, .. } => get(config),
        }
    }

    pub(super) fn set(&self, config: &mut Config, setting: Setting<'_>) {
        match self.place {
            ValuePlace::Kept(_) => {
                config.kept.insert(self.name, setting.to_string());
            }
            ValuePlace::Field { set, .. } => set(config, setting),
        }
    }
}
