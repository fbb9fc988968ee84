//! The names of each node's configuration and log files.

use sim_engine::network::NodeNo;
use sim_node::config::Config;

/// A file in a node's directory that a step can print.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DocumentFile {
    Config,
    Nodes,
    Log,
}

/// The default file names.
pub const FILES: [(&str, DocumentFile); 3] = [
    ("redis.conf", DocumentFile::Config),
    ("nodes.conf", DocumentFile::Nodes),
    ("redis.log", DocumentFile::Log),
];

/// The directives that override a default file name.
const DIRECTIVES: [(&str, DocumentFile); 2] =
    [("cluster-config-file", DocumentFile::Nodes), ("logfile", DocumentFile::Log)];

impl DocumentFile {
    fn usual_name(self) -> &'static str {
        FILES.iter().find(|(_, file)| *file == self).map_or("", |(name, _)| name)
    }
}

/// The file names that the nodes' configurations specify.
#[derive(Debug, Clone, Default)]
pub struct FileNames {
    /// Each name is an absolute path if the directory is known.
    names: Vec<(NodeNo, DocumentFile, String)>,
}

impl FileNames {
    /// Records the file names in a node's configuration.
    pub fn add(&mut self, node: NodeNo, config: &Config) {
        let set = |directive| config.kept.get(directive).filter(|value| !value.is_empty());
        let directory = set("dir").filter(|directory| directory.starts_with('/'));
        for (directive, file) in DIRECTIVES {
            let name = set(directive).map_or(file.usual_name(), String::as_str);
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
    pub fn at(&self, path: &str) -> Option<(NodeNo, DocumentFile)> {
        let found = self.names.iter().find(|(.., name)| name.starts_with('/') && name == path);
        found.map(|(node, file, _)| (*node, *file))
    }

    /// Looks up one of a node's files by its base name.
    #[must_use]
    pub fn of(&self, node: NodeNo, name: &str) -> Option<DocumentFile> {
        let usual = FILES.iter().find(|(known, _)| *known == name).map(|(_, file)| *file);
        usual.or_else(|| {
            let its = self.names.iter().filter(|(of, ..)| *of == node);
            let is_it = |path: &str| path.rsplit('/').next() == Some(name);
            its.into_iter().find(|(.., path)| is_it(path)).map(|(_, file, _)| *file)
        })
    }

    /// Returns all file names that are valid for `node`, for use in hints.
    #[must_use]
    pub fn names(&self, node: NodeNo) -> Vec<&str> {
        let its = self.names.iter().filter(|(of, ..)| *of == node);
        let its = its.filter_map(|(.., path)| path.rsplit('/').next());
        let usual = FILES.map(|(name, _)| name);
        usual.into_iter().chain(its.filter(|name| !usual.contains(name))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_go_by_their_usual_names_and_by_those_of_the_settings() {
        let mut config = Config::default();
        let mut names = FileNames::default();
        names.add(NodeNo(0), &config);
        config.set("cluster-config-file", "nodes-7001.conf").unwrap();
        config.set("logfile", "/var/log/redis/7001.log").unwrap();
        names.add(NodeNo(1), &config);
        config.set("dir", "/data/a").unwrap();
        names.add(NodeNo(2), &config);
        assert_eq!(names.of(NodeNo(0), "nodes.conf"), Some(DocumentFile::Nodes));
        assert_eq!(names.of(NodeNo(0), "nodes-7001.conf"), None);
        assert_eq!(names.of(NodeNo(1), "nodes-7001.conf"), Some(DocumentFile::Nodes));
        assert_eq!(names.of(NodeNo(1), "7001.log"), Some(DocumentFile::Log));
        assert_eq!(names.at("/var/log/redis/7001.log"), Some((NodeNo(1), DocumentFile::Log)));
        assert_eq!(names.at("/data/a/nodes-7001.conf"), Some((NodeNo(2), DocumentFile::Nodes)));
        assert_eq!(names.at("nodes-7001.conf"), None);
    }
}
