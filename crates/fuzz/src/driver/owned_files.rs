//! Writes and removes the files of a campaign directory, without losing any of the user's.
//!
//! A record in the directory has the checksum of each file that `sim` wrote. A file that does not
//! match its entry is the user's. A lost or outdated record therefore only makes `sim` keep more.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::driver::atomic_file;
use crate::driver::error::{CampaignResult, write_error};

pub(super) const CHECKSUM_FILE: &str = ".checksums.json";

#[derive(Default, Serialize, Deserialize)]
struct ChecksumRecord {
    /// False if `sim` may have written files before it began the record.
    is_complete: bool,
    /// The checksums by relative path. An entry is saved before its file is replaced, so it also has
    /// the checksum of the previous contents.
    files: BTreeMap<String, Vec<String>>,
}

impl ChecksumRecord {
    fn matches(&self, name: &str, bytes: &[u8]) -> bool {
        self.files.get(name).is_some_and(|checksums| checksums.contains(&checksum(bytes)))
    }
}

/// A file that was in the way, and that `sim` cannot prove to be its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeptFile {
    /// The file is untouched, and the new contents are in `alternative`.
    InPlace { path: PathBuf, alternative: PathBuf },
    /// The file was replaced or removed after it had been copied.
    Copied { path: PathBuf, copy: PathBuf },
}

impl fmt::Display for KeptFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeptFile::InPlace { path, alternative } => write!(
                f,
                "{} may contain your changes, so it was not replaced; the new version is {}",
                path.display(),
                alternative.display()
            ),
            KeptFile::Copied { path, copy } => write!(
                f,
                "the previous {} may contain your changes, so it is kept as {}",
                path.display(),
                copy.display()
            ),
        }
    }
}

/// The files of one directory. Names are relative to it, with `/` as the separator.
#[derive(Debug)]
pub(super) struct OwnedFiles {
    root: PathBuf,
    kept: Mutex<Vec<KeptFile>>,
}

impl OwnedFiles {
    pub(super) fn at(root: &Path) -> OwnedFiles {
        OwnedFiles { root: root.to_owned(), kept: Mutex::default() }
    }

    /// Begins the record of an empty directory.
    pub(super) fn create(root: &Path) -> CampaignResult<OwnedFiles> {
        let files = OwnedFiles::at(root);
        files.save_record(&ChecksumRecord { is_complete: true, ..ChecksumRecord::default() })?;
        Ok(files)
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    pub(super) fn kept(&self) -> MutexGuard<'_, Vec<KeptFile>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns true if a release without a record may have written the file `name`.
    pub(super) fn predates_record(&self, name: &str) -> bool {
        let record = self.record();
        !record.is_complete && !record.files.contains_key(name)
    }

    pub(super) fn is_owned(&self, name: &str) -> bool {
        self.owns(&self.record(), name)
    }

    /// Returns the path that has the contents which were last written for `name`.
    pub(super) fn written_path(&self, name: &str) -> PathBuf {
        let intended = self.root.join(name);
        for kept in self.kept().iter().rev() {
            if let KeptFile::InPlace { path, alternative } = kept
                && *path == intended
            {
                return alternative.clone();
            }
        }
        intended
    }

    /// Writes the file `name`. If the user's file is in the way, writes `STEM.new.EXT` instead.
    pub(super) fn write(&self, name: &str, text: &str) -> CampaignResult<()> {
        let path = self.root.join(name);
        let record = self.record();
        if self.is_writable(&record, name) {
            self.replace(name, text)?;
            // The user may have removed a file that was in the way before.
            return self.remove_if_owned(&variant(name, "new", 1));
        }
        if self.read(name).is_some_and(|bytes| bytes == text.as_bytes()) {
            return Ok(());
        }

        let alternative = first_variant(name, "new", |name| self.is_writable(&record, name));
        self.replace(&alternative, text)?;
        let notice = KeptFile::InPlace { path, alternative: self.root.join(alternative) };
        let mut kept = self.kept();
        if !kept.contains(&notice) {
            kept.push(notice);
        }
        Ok(())
    }

    /// Writes a file that must have this name. The user's file is first copied to `STEM.old.EXT`.
    pub(super) fn overwrite(&self, name: &str, text: &str) -> CampaignResult<()> {
        self.claim(name, text.as_bytes())?;
        self.copy_unless_owned(name)?;
        self.replace(name, text)
    }

    /// Removes a file that must not have this name. The user's file is first copied to `STEM.old.EXT`.
    pub(super) fn vacate(&self, name: &str) -> CampaignResult<()> {
        let path = self.root.join(name);
        if !path.exists() {
            return Ok(());
        }
        self.copy_unless_owned(name)?;
        fs::remove_file(&path).map_err(write_error(&path))
    }

    /// Records an existing file as replaceable if it consists of `expected`, which the caller can
    /// reproduce or has stored elsewhere.
    pub(super) fn claim(&self, name: &str, expected: &[u8]) -> CampaignResult<()> {
        let mut record = self.record();
        if self.read(name).is_none_or(|bytes| bytes != expected) || record.matches(name, expected) {
            return Ok(());
        }
        record.files.insert(name.to_owned(), vec![checksum(expected)]);
        self.save_record(&record)
    }

    /// Removes a subdirectory that has only unchanged files of `sim`. Any other stays whole, because
    /// the user's notes are of little use without the files that they refer to.
    pub(super) fn remove_directory(&self, name: &str) -> CampaignResult<()> {
        let path = self.root.join(name);
        let is_directory = fs::symlink_metadata(&path).is_ok_and(|metadata| metadata.is_dir());
        let Ok(entries) = fs::read_dir(&path) else { return Ok(()) };

        let record = self.record();
        let mut files = Vec::new();
        for entry in entries {
            let Ok(entry) = entry else { return Ok(()) };
            files.push(format!("{name}/{}", entry.file_name().to_string_lossy()));
        }
        if !is_directory || files.is_empty() || !files.iter().all(|file| self.owns(&record, file)) {
            return Ok(());
        }

        for file in &files {
            self.remove_if_owned(file)?;
        }
        // This fails if the user has added a file meanwhile.
        let _ = fs::remove_dir(path);
        Ok(())
    }

    fn remove_if_owned(&self, name: &str) -> CampaignResult<()> {
        let mut record = self.record();
        if !self.owns(&record, name) {
            return Ok(());
        }
        let path = self.root.join(name);
        fs::remove_file(&path).map_err(write_error(&path))?;
        record.files.remove(name);
        self.save_record(&record)
    }

    /// Returns the contents of a regular file. `sim` creates no links, so a link is the user's.
    fn read(&self, name: &str) -> Option<Vec<u8>> {
        let path = self.root.join(name);
        if !fs::symlink_metadata(&path).ok()?.is_file() {
            return None;
        }
        fs::read(path).ok()
    }

    fn owns(&self, record: &ChecksumRecord, name: &str) -> bool {
        self.read(name).is_some_and(|bytes| record.matches(name, &bytes))
    }

    fn is_vacant(&self, name: &str) -> bool {
        fs::symlink_metadata(self.root.join(name)).is_err()
    }

    fn is_writable(&self, record: &ChecksumRecord, name: &str) -> bool {
        self.is_vacant(name) || self.owns(record, name)
    }

    fn copy_unless_owned(&self, name: &str) -> CampaignResult<()> {
        if self.is_writable(&self.record(), name) {
            return Ok(());
        }
        self.keep_copy(name)
    }

    fn keep_copy(&self, name: &str) -> CampaignResult<()> {
        let path = self.root.join(name);
        let copy = self.root.join(first_variant(name, "old", |name| self.is_vacant(name)));
        let bytes = fs::read(&path).map_err(write_error(&copy))?;
        atomic_file::replace(&copy, |file| file.write_all(&bytes)).map_err(write_error(&copy))?;
        self.kept().push(KeptFile::Copied { path, copy });
        Ok(())
    }

    /// Records and writes a file, whatever it replaces.
    fn replace(&self, name: &str, text: &str) -> CampaignResult<()> {
        let path = self.root.join(name);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(write_error(&path))?;
        }

        let mut record = self.record();
        let previous = self.read(name).filter(|bytes| record.matches(name, bytes));
        if previous.as_deref() == Some(text.as_bytes()) {
            return Ok(());
        }
        let mut checksums = vec![checksum(text.as_bytes())];
        checksums.extend(previous.as_deref().map(checksum));
        record.files.insert(name.to_owned(), checksums);
        self.save_record(&record)?;

        atomic_file::replace(&path, |file| file.write_all(text.as_bytes()))
            .map_err(write_error(&path))
    }

    /// Reads the record anew, because `sim fuzz report` may add to it during a campaign.
    fn record(&self) -> ChecksumRecord {
        self.stored_record().unwrap_or_default()
    }

    fn stored_record(&self) -> Option<ChecksumRecord> {
        serde_json::from_slice(&fs::read(self.root.join(CHECKSUM_FILE)).ok()?).ok()
    }

    fn save_record(&self, record: &ChecksumRecord) -> CampaignResult<()> {
        if !self.is_vacant(CHECKSUM_FILE) && self.stored_record().is_none() {
            self.keep_copy(CHECKSUM_FILE)?;
        }
        let path = self.root.join(CHECKSUM_FILE);
        atomic_file::replace(&path, |file| Ok(serde_json::to_writer(file, record)?))
            .map_err(write_error(&path))
    }
}

/// Inserts a label before the extension, as in `report.new.txt` and `report.new2.txt`.
pub(super) fn variant(name: &str, label: &str, number: u64) -> String {
    let (stem, extension) = name.rsplit_once('.').unwrap_or((name, "txt"));
    let number = if number > 1 { number.to_string() } else { String::new() };
    format!("{stem}.{label}{number}.{extension}")
}

fn first_variant(name: &str, label: &str, is_usable: impl Fn(&str) -> bool) -> String {
    let mut number = 1;
    while !is_usable(&variant(name, label, number)) {
        number += 1;
    }
    variant(name, label, number)
}

fn checksum(bytes: &[u8]) -> String {
    let mut hex = String::new();
    for byte in Sha256::digest(bytes) {
        // Writing to a string cannot fail.
        let _ = write!(hex, "{byte:02x}");
    }
    hex
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory() -> (tempfile::TempDir, OwnedFiles) {
        let dir = tempfile::tempdir().unwrap();
        let files = OwnedFiles::create(dir.path()).unwrap();
        (dir, files)
    }

    fn text(files: &OwnedFiles, name: &str) -> Option<String> {
        fs::read_to_string(files.root.join(name)).ok()
    }

    fn edit(files: &OwnedFiles, name: &str, text: &str) {
        fs::write(files.root.join(name), text).unwrap();
    }

    #[test]
    fn only_an_unchanged_file_is_replaced() {
        let (_dir, files) = directory();
        files.write("a.txt", "1").unwrap();
        files.write("a.txt", "2").unwrap();
        assert_eq!(text(&files, "a.txt").unwrap(), "2");
        assert_eq!(*files.kept(), []);

        edit(&files, "a.txt", "mine");
        files.write("a.txt", "3").unwrap();
        edit(&files, "a.new.txt", "also mine");
        files.write("a.txt", "4").unwrap();
        let texts = ["a.txt", "a.new.txt", "a.new2.txt"].map(|name| text(&files, name).unwrap());
        assert_eq!(texts, ["mine", "also mine", "4"]);
        assert_eq!(files.written_path("a.txt"), files.root.join("a.new2.txt"));
    }

    #[test]
    fn the_alternative_is_removed_once_the_name_is_free() {
        let (_dir, files) = directory();
        edit(&files, "a.txt", "mine");
        files.write("a.txt", "1").unwrap();
        assert_eq!(text(&files, "a.new.txt").unwrap(), "1");

        fs::remove_file(files.root.join("a.txt")).unwrap();
        files.write("a.txt", "2").unwrap();
        assert_eq!(text(&files, "a.txt").unwrap(), "2");
        assert_eq!(text(&files, "a.new.txt"), None);
    }

    #[test]
    fn a_file_stays_owned_if_its_replacement_never_arrives() {
        let (_dir, files) = directory();
        files.write("a.txt", "1").unwrap();
        files.write("a.txt", "2").unwrap();
        edit(&files, "a.txt", "1");
        files.write("a.txt", "3").unwrap();
        assert_eq!(text(&files, "a.txt").unwrap(), "3");
    }

    #[test]
    fn overwriting_keeps_each_edit() {
        let (_dir, files) = directory();
        for contents in ["first", "second"] {
            edit(&files, "a.json", contents);
            files.overwrite("a.json", "1").unwrap();
            files.overwrite("a.json", "2").unwrap();
        }
        let texts = ["a.json", "a.old.json", "a.old2.json"].map(|name| text(&files, name).unwrap());
        assert_eq!(texts, ["2", "first", "second"]);
        assert_eq!(files.kept().len(), 2);
    }

    #[test]
    fn a_directory_is_removed_only_if_all_of_it_is_owned() {
        let (_dir, files) = directory();
        for name in ["unchanged", "edited", "extended", "renamed"] {
            files.write(&format!("{name}/a.txt"), "1").unwrap();
            files.write(&format!("{name}/b.txt"), "2").unwrap();
        }
        edit(&files, "edited/b.txt", "mine");
        edit(&files, "extended/notes.md", "mine");
        fs::rename(files.root.join("renamed"), files.root.join("ticket")).unwrap();

        for name in ["unchanged", "edited", "extended", "ticket"] {
            files.remove_directory(name).unwrap();
            assert_eq!(text(&files, &format!("{name}/a.txt")).is_none(), name == "unchanged");
        }
        assert!(!files.root.join("unchanged").exists());
    }

    #[cfg(unix)]
    #[test]
    fn a_link_is_the_users() {
        let (_dir, files) = directory();
        files.write("a.txt", "1").unwrap();
        files.write("sub/a.txt", "1").unwrap();
        for (name, moved) in [("a.txt", "b.txt"), ("sub", "moved")] {
            fs::rename(files.root.join(name), files.root.join(moved)).unwrap();
            std::os::unix::fs::symlink(moved, files.root.join(name)).unwrap();
        }

        files.write("a.txt", "2").unwrap();
        files.remove_directory("sub").unwrap();
        assert_eq!(text(&files, "a.txt").unwrap(), "1");
        assert_eq!(text(&files, "sub/a.txt").unwrap(), "1");
    }

    #[test]
    fn a_damaged_record_owns_nothing() {
        let (_dir, files) = directory();
        files.write("a.txt", "1").unwrap();
        edit(&files, CHECKSUM_FILE, "<<<<<<< HEAD");
        files.write("a.txt", "2").unwrap();
        assert_eq!(text(&files, "a.txt").unwrap(), "1");
        assert_eq!(text(&files, ".checksums.old.json").unwrap(), "<<<<<<< HEAD");
    }
}
