//! Extracts server settings and pod options from the values of Bitnami's `redis-cluster` and
//! `valkey-cluster` charts and OT-CONTAINER-KIT's `redis-cluster` chart.

mod bitnami;
mod opstree;
mod values;

use yaml_rust2::parser::Parser;
use yaml_rust2::{Event, Yaml, YamlLoader};

use crate::settings::{Converted, SettingsError};
use values::Values;

/// The loader copies the target of each alias, so nested aliases grow exponentially.
const ALIASES_MAX: usize = 24;

/// Keys that identify a chart.
const OPSTREE_KEYS: [&str; 3] = ["redisCluster", "externalConfig", "storageSpec"];
const BITNAMI_KEYS: [&str; 8] = [
    "redis",
    "valkey",
    "cluster.nodes",
    "cluster.replicas",
    "usePassword",
    "persistence",
    "pdb",
    "cluster.externalAccess",
];

/// Returns true if the text starts with a YAML key.
pub(super) fn is_yaml(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with('#'));
    let first = lines.next().unwrap_or_default();
    let word = first.split(' ').next().unwrap_or_default();
    let is_key = word.ends_with(':') && word.starts_with(char::is_alphabetic) && word != "Warning:";
    is_key || first == "---" || first.ends_with(" VALUES:")
}

pub(super) fn convert(text: &str) -> Result<Converted, SettingsError> {
    let documents = parse(text)?;
    let mut documents = documents.iter().filter(|it| it.is_hash());
    let root = documents.next().ok_or(SettingsError::UnknownChart)?;

    // An umbrella chart nests the values under the name of the subchart, which sees no others.
    let subchart = ["redis-cluster", "valkey-cluster"].into_iter().find(|it| root[*it].is_hash());
    let values = Values::new(subchart.map_or(root, |name| &root[name]));
    let has_any = |keys: &[&str]| keys.iter().any(|key| !values.at(key).is_badvalue());
    let image = values.at("image.repository").as_str().unwrap_or_default();

    let mut converted = if has_any(&OPSTREE_KEYS) {
        opstree::convert(values)
    } else if has_any(&["valkey"])
        || subchart == Some("valkey-cluster")
        || image.ends_with("/valkey-cluster") && !has_any(&["redis"])
    {
        bitnami::convert(values, "valkey")
    } else if has_any(&BITNAMI_KEYS) || subchart.is_some() || image.ends_with("/redis-cluster") {
        bitnami::convert(values, "redis")
    } else {
        return Err(SettingsError::UnknownChart);
    };
    if documents.next().is_some() {
        converted.account.not_understood.insert("the YAML documents after the first".to_owned());
    }
    Ok(converted)
}

fn parse(text: &str) -> Result<Vec<Yaml>, SettingsError> {
    let invalid = |error: yaml_rust2::ScanError| SettingsError::Yaml(error.to_string());
    let (mut parser, mut aliases) = (Parser::new_from_str(text), 0);
    loop {
        match parser.next_token().map_err(invalid)?.0 {
            Event::StreamEnd => return YamlLoader::load_from_str(text).map_err(invalid),
            Event::Alias(_) if aliases == ALIASES_MAX => {
                return Err(SettingsError::TooManyAliases(ALIASES_MAX));
            }
            Event::Alias(_) => aliases += 1,
            _ => {}
        }
    }
}
