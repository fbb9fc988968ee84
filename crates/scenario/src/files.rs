//! The names of each node's configuration and log files.

use sim_engine::network::NodeNo;
use sim_node::config::Config;

/// A file in a node's directory that a step can print.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeFile {
    Config,
    Nodes,
    Log,
}

/// The default file names.
pub const FILES: [(&str, NodeFile); 3] = [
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
pub struct FileNames {
    /// The names are absolute paths if the node's directory is known.
    names: Vec<(NodeNo, NodeFile, String)>,
}

impl FileNames {
    /// Records the file names in a node's configuration.
    pub fn add(&mut self, node: NodeNo, config: &Config) {
        let set = |directive| config.kept.get(directive).filter(|value| !value.is_empty());
        let directory = set("dir").filter(|directory| directory.starts_with('/'));
        for (directive, file) in DIRECTIVES {
            let name = set(directive).map_or(file.default_name(), String::as_str);
            match directory {
                Some(directory) if !name.starts_with('/') => {
                    let path = format!("{}/{name}", directory.trim_end_matches('/'));
                    self.names.push((node, file, path));
                }
                _ if set(directive).is_some() => self.names.push((node, file, name.to_owned())),
                _ => {}
            }
        }
    }

    /// Looks up a file by its absolute path.
    #[must_use]
    pub fn at(&self, path: &str) -> Option<(NodeNo, NodeFile)> {
        let found = self.names.iter().find(|(.., name)| name.starts_with('/') && name == path);
        found.map(|(node, file, _)| (*node, *file))
    }

    /// Looks up one of a node's files by its base name.
    #[must_use]
    pub fn of(&self, node: NodeNo, name: &str) -> Option<NodeFile> {
        let usual = FILES.iter().find(|(known, _)| *known == name).map(|(_, file)| *file);
        usual.or_else(|| {
            let node_files = self.names.iter().filter(|(of, ..)| *of == node);
            let has_name = |path: &str| path.rsplit('/').next() == Some(name);
            node_files.into_iter().find(|(.., path)| has_name(path)).map(|(_, file, _)| *file)
        })
    }

    /// Returns all file names that are valid for `node`, for use in hints.
    #[must_use]
    pub fn names(&self, node: NodeNo) -> Vec<&str> {
        let entries = self.names.iter().filter(|(of, ..)| *of == node);
        let configured = entries.filter_map(|(.., path)| path.rsplit('/').next());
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
