//! Extracts server settings and pod options from the values of Bitnami's `redis-cluster` and
//! `valkey-cluster` charts and OT-CONTAINER-KIT's `redis-cluster` chart.

mod bitnami;
mod opstree;
mod values;

use yaml_rust2::parser::Parser;
use yaml_rust2::{Event, Yaml, YamlLoader};

use crate::capture::formats::{ChartSettings, SettingsError};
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
    let mut lines = text.lines().map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with('#')).unwrap_or_default();
    let word = first.split(' ').next().unwrap_or_default();
    let is_key = word.ends_with(':') && word.starts_with(char::is_alphabetic) && word != "Warning:";
    is_key || first == "---" || first.ends_with(" VALUES:")
}

/// Detects which Helm chart a values file is for, and converts it to simulation settings.
pub(super) fn convert(text: &str) -> Result<ChartSettings, SettingsError> {
    let documents = parse(text)?;
    let mut documents = documents.iter().filter(|document| document.is_hash());
    let root = documents.next().ok_or(SettingsError::UnknownChart)?;

    // An umbrella chart nests the values under the name of the subchart, which sees no others.
    let subchart =
        ["redis-cluster", "valkey-cluster"].into_iter().find(|&name| root[name].is_hash());
    let values = Values::new(subchart.map_or(root, |name| &root[name]));

    let mut converted = if OPSTREE_KEYS.iter().any(|key| values.contains(key)) {
        opstree::convert(values)
    } else {
        let server = bitnami_server(&values, subchart).ok_or(SettingsError::UnknownChart)?;
        bitnami::convert(values, server)
    };

    add_passwords(root, &mut converted.passwords);
    if documents.next().is_some() {
        converted
            .settings_notes
            .unrecognised
            .insert("the YAML documents after the first".to_owned());
    }
    Ok(converted)
}

fn add_passwords(parent: &Yaml, passwords: &mut Vec<String>) {
    for (key, value) in parent.as_hash().into_iter().flatten() {
        if key.as_str() == Some("password") {
            passwords.extend(values::scalar(value));
        }
        add_passwords(value, passwords);
    }
}

/// Returns `redis` or `valkey` if the values are for one of Bitnami's charts.
fn bitnami_server(values: &Values<'_>, subchart: Option<&str>) -> Option<&'static str> {
    let image = values.at("image.repository").as_str().unwrap_or_default();

    let image_implies_valkey = image.ends_with("/valkey-cluster") && !values.contains("redis");
    if values.contains("valkey") || subchart == Some("valkey-cluster") || image_implies_valkey {
        return Some("valkey");
    }

    let has_bitnami_key = BITNAMI_KEYS.iter().any(|key| values.contains(key));
    if has_bitnami_key || subchart.is_some() || image.ends_with("/redis-cluster") {
        return Some("redis");
    }
    None
}

fn parse(text: &str) -> Result<Vec<Yaml>, SettingsError> {
    // Count the aliases before the loader expands them.
    let mut parser = Parser::new_from_str(text);
    let mut aliases = 0;
    loop {
        let (event, _) = parser.next_token().map_err(invalid_yaml)?;
        match event {
            Event::StreamEnd => break,
            Event::Alias(_) => aliases += 1,
            _ => {}
        }
        if aliases > ALIASES_MAX {
            return Err(SettingsError::TooManyAliases(ALIASES_MAX));
        }
    }

    YamlLoader::load_from_str(text).map_err(invalid_yaml)
}

fn invalid_yaml(error: yaml_rust2::ScanError) -> SettingsError {
    SettingsError::Yaml(error.to_string())
}
