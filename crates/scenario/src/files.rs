//! The names of each node's configuration and log files.

use sim_engine::NodeNo;
use sim_node::config::Config;

/// A file in a node's directory that a step can print.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeFile {
    Config,
    Nodes,
    Log,
}

/// The default file names.
pub(crate) const FILES: [(&str, NodeFile); 3] = [
    ("redis.conf", NodeFile::Config),
    ("nodes.conf", NodeFile::Nodes),
    ("redis.log", NodeFile::Log),
];

/// The directives that override a default file name.
const DIRECTIVES: [(&str, NodeFile); 2] =
    [("cluster-config-file", NodeFile::Nodes), ("logfile", NodeFile::Log)];

impl NodeFile {
    fn default_name(self) -> &'static str {
        FILES.iter().find(|(_, file)| *file == self).map_or("", |(name, _)| name)
    }
}

/// The file names that are set in each node's configuration.
#[derive(Debug, Clone, Default)]
pub(crate) struct FileNames {
    files: Vec<ConfiguredFile>,
}

#[derive(Debug, Clone)]
struct ConfiguredFile {
    node: NodeNo,
    kind: NodeFile,
    /// The path, which is absolute if the node's directory is known.
    path: String,
}

impl ConfiguredFile {
    fn base_name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }
}

impl FileNames {
    /// Records the file names in a node's configuration.
    pub(crate) fn add(&mut self, node: NodeNo, config: &Config) {
        let directory = config.untyped.get("dir").filter(|directory| directory.starts_with('/'));
        for (directive, kind) in DIRECTIVES {
            let configured = config.untyped.get(directive).filter(|name| !name.is_empty());
            let name = configured.map_or(kind.default_name(), String::as_str);

            if let Some(directory) = directory
                && !name.starts_with('/')
            {
                let path = format!("{}/{name}", directory.trim_end_matches('/'));
                self.files.push(ConfiguredFile { node, kind, path });
            } else if configured.is_some() {
                self.files.push(ConfiguredFile { node, kind, path: name.to_owned() });
            }
        }
    }

    /// Looks up a file by its absolute path.
    #[must_use]
    pub(crate) fn at(&self, path: &str) -> Option<(NodeNo, NodeFile)> {
        if !path.starts_with('/') {
            return None;
        }
        let file = self.files.iter().find(|file| file.path == path)?;
        Some((file.node, file.kind))
    }

    /// Looks up one of a node's files by its base name.
    #[must_use]
    pub(crate) fn of(&self, node: NodeNo, name: &str) -> Option<NodeFile> {
        if let Some(&(_, kind)) = FILES.iter().find(|(default, _)| *default == name) {
            return Some(kind);
        }
        let file = self.files.iter().find(|file| file.node == node && file.base_name() == name)?;
        Some(file.kind)
    }

    /// Returns all file names that are valid for `node`, for use in hints.
    #[must_use]
    pub(crate) fn names(&self, node: NodeNo) -> Vec<&str> {
        let entries = self.files.iter().filter(|file| file.node == node);
        let configured = entries.map(ConfiguredFile::base_name);
        let usual = FILES.map(|(name, _)| name);
        usual.into_iter().chain(configured.filter(|name| !usual.contains(name))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_by_default_and_configured_names() {
        let mut config = Config::default();
        let mut names = FileNames::default();
        names.add(NodeNo(0), &config);
        config.set("cluster-config-file", "nodes-7001.conf").unwrap();
        config.set("logfile", "/var/log/redis/7001.log").unwrap();
        names.add(NodeNo(1), &config);
        config.set("dir", "/data/a").unwrap();
        names.add(NodeNo(2), &config);
        assert_eq!(names.of(NodeNo(0), "nodes.conf"), Some(NodeFile::Nodes));
        assert_eq!(names.of(NodeNo(0), "nodes-7001.conf"), None);
        assert_eq!(names.of(NodeNo(1), "nodes-7001.conf"), Some(NodeFile::Nodes));
        assert_eq!(names.of(NodeNo(1), "7001.log"), Some(NodeFile::Log));
        assert_eq!(names.at("/var/log/redis/7001.log"), Some((NodeNo(1), NodeFile::Log)));
        assert_eq!(names.at("/data/a/nodes-7001.conf"), Some((NodeNo(2), NodeFile::Nodes)));
        assert_eq!(names.at("nodes-7001.conf"), None);
    }
}
