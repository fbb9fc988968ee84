//! A temporary directory in which a test runs `sim` as a user would.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::support::process::sim_command;

pub struct Project(TempDir);

/// The result of one command.
#[derive(Debug)]
pub struct Finished {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Project {
    /// Creates a directory with these files.
    pub fn with(files: &[(&str, &str)]) -> Project {
        let project = Project(tempfile::tempdir().unwrap());
        for (name, text) in files {
            project.write(name, text);
        }
        project
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    #[track_caller]
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Returns the text of every file below a directory, by its path in the project.
    pub fn files(&self, directory: &str) -> BTreeMap<String, String> {
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(self.path(directory)).unwrap().map(Result::unwrap) {
            let name = format!("{directory}/{}", entry.file_name().display());
            if entry.path().is_dir() {
                files.extend(self.files(&name));
            } else {
                files.insert(name.clone(), self.read(&name));
            }
        }
        files
    }

    pub fn has(&self, name: &str) -> bool {
        self.path(name).exists()
    }

    /// Builds the command `sim ARGS` to run in this directory.
    pub fn command(&self, args: &str) -> Command {
        let mut command = sim_command();
        command.args(args.split_whitespace()).current_dir(self.0.path());
        command
    }

    pub fn sim(&self, args: &str) -> Finished {
        Finished::of(&mut self.command(args))
    }

    /// Like [`Project::sim`], but quotes group the words of `args`.
    pub fn sim_quoted(&self, args: &str) -> Finished {
        let words = sim_core::text::split_args(args.as_bytes()).unwrap().into_iter();
        Finished::of(self.command("").args(words.map(|word| String::from_utf8(word).unwrap())))
    }
}

impl Finished {
    pub fn of(command: &mut Command) -> Finished {
        let output = command.output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Finished {
            code: output.status.code(),
            stdout: text(output.stdout),
            stderr: text(output.stderr),
        }
    }

    /// Asserts that the exit code is `code`, and that each of `texts` appears in stdout or stderr.
    #[track_caller]
    pub fn assert(&self, code: i32, texts: &[&str]) -> &Finished {
        let all = format!("{}{}", self.stdout, self.stderr);
        assert_eq!(self.code, Some(code), "{all}");
        for text in texts {
            assert!(all.contains(text), "`{text}` is missing from:\n{all}");
        }
        self
    }

    #[track_caller]
    pub fn assert_lacks(&self, text: &str) -> &Finished {
        let all = format!("{}{}", self.stdout, self.stderr);
        assert!(!all.contains(text), "`{text}` occurs in:\n{all}");
        self
    }
}

pub fn unwrapped(finished: Finished) -> Finished {
    Finished {
        stdout: finished.stdout.split_whitespace().collect::<Vec<_>>().join(" "),
        ..finished
    }
}
