//! An in-memory copy of the files that a scenario imports.
//!
//! A session reloads its scenario for every replay and every reset. Reloading uses this copy, so a
//! request on the control port can never read from the file system.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::cli::input::ScenarioFiles;
use sim_scenario::FileSource;

/// A cache that reads each file only once. No files are read after [`ImportedFiles::close`] is
/// called.
pub(super) struct ImportedFiles {
    disk: RefCell<Option<ScenarioFiles>>,
    /// The files and directory listings, keyed by the path used in the scenario.
    copies: RefCell<BTreeMap<String, ImportedFile>>,
}

struct ImportedFile {
    content: Result<Vec<u8>, String>,
    is_outside: bool,
}

impl ImportedFiles {
    pub(super) fn new(disk: ScenarioFiles) -> ImportedFiles {
        ImportedFiles { disk: RefCell::new(Some(disk)), copies: RefCell::default() }
    }

    /// Stops reading from the file system. Files that were already read stay available.
    pub(super) fn close(&self) {
        self.disk.take();
    }
}

impl FileSource for ImportedFiles {
    fn read(&self, name: &str) -> Result<Vec<u8>, String> {
        let mut copies = self.copies.borrow_mut();
        if let Some(disk) = &*self.disk.borrow() {
            let read =
                || ImportedFile { content: disk.read(name), is_outside: disk.is_outside(name) };
            copies.entry(name.to_owned()).or_insert_with(read);
        }
        copies.get(name).ok_or("files are only read at start-up")?.content.clone()
    }

    fn is_outside(&self, name: &str) -> bool {
        self.copies.borrow().get(name).is_none_or(|file| file.is_outside)
    }
}
