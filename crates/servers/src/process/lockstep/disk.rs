//! A node's files, and the part of them that survives a power failure.
//!
//! Creating, renaming and deleting a file are durable at once. Its contents are durable after an
//! `fsync` or the kernel's writeback. If a file replaces another before its contents are durable,
//! the old contents survive, as on ext4.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::process::RealServerError;
use crate::process::lockstep::LockstepError;
use crate::process::server::LOG_FILE;
use sim_core::{NodeId, Span, Time};
use sim_engine::{DiskConfig, FaultError, first_half};
use sim_node::WRITE_BACK_AGE;

/// The interval at which Linux looks for old dirty data.
const WRITE_BACK_INTERVAL: Span = Span::secs(5);
/// Servers only overwrite small files in place. Larger ones only grow, so they are not copied.
const MAX_COPIED: u64 = 256 << 10;

/// The contents of a file at some moment.
#[derive(Debug, Clone)]
enum FileImage {
    Bytes(Vec<u8>),
    Prefix(Arc<File>, u64),
}

impl FileImage {
    fn capture(file: &Arc<File>) -> io::Result<FileImage> {
        match file.metadata()?.len() {
            length @ ..=MAX_COPIED => read_prefix(file, length).map(FileImage::Bytes),
            length => Ok(FileImage::Prefix(Arc::clone(file), length)),
        }
    }

    fn equals(&self, other: &FileImage) -> bool {
        match (self, other) {
            (FileImage::Bytes(a), FileImage::Bytes(b)) => a == b,
            (FileImage::Prefix(a, m), FileImage::Prefix(b, n)) => Arc::ptr_eq(a, b) && m == n,
            _ => false,
        }
    }

    fn into_bytes(self) -> io::Result<Vec<u8>> {
        match self {
            FileImage::Bytes(bytes) => Ok(bytes),
            FileImage::Prefix(file, length) => {
                read_prefix(&file, length.min(file.metadata()?.len()))
            }
        }
    }
}

fn read_prefix(file: &File, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length as usize];
    file.read_exact_at(&mut bytes, 0).map(|()| bytes)
}

#[derive(Debug)]
struct TrackedFile {
    /// Keeping the file open prevents the reuse of its inode number.
    file: Arc<File>,
    inode: u64,
    /// `None` for a new file, which is empty after a power failure.
    durable: Option<FileImage>,
    /// An `fsync` in progress, and the time at which it completes.
    pending_sync: Option<(Time, FileImage)>,
    dirty_since: Option<Time>,
}

impl TrackedFile {
    /// Starts tracking a file whose contents are not durable yet.
    fn open(path: &Path, inode: u64) -> io::Result<TrackedFile> {
        let file = Arc::new(File::open(path)?);
        Ok(TrackedFile { file, inode, durable: None, pending_sync: None, dirty_since: None })
    }

    fn make_durable(&mut self) -> io::Result<()> {
        self.durable = Some(FileImage::capture(&self.file)?);
        self.pending_sync = None;
        self.dirty_since = None;
        Ok(())
    }

    fn is_dirty(&self) -> io::Result<bool> {
        let current = FileImage::capture(&self.file)?;
        Ok(!self.durable.as_ref().is_some_and(|durable| durable.equals(&current)))
    }
}

/// Files by their path in the node's directory.
type FileContents = BTreeMap<PathBuf, Vec<u8>>;

#[derive(Debug)]
pub(super) struct NodeDisk {
    directory: PathBuf,
    pub(super) config: DiskConfig,
    /// The duration of an `fsync`.
    pub(super) sync_time: Span,
    entries: BTreeMap<PathBuf, TrackedFile>,
    /// The latest time at which the server can have written.
    last_turn: Time,
    next_write_back: Time,
    snapshot: Option<FileContents>,
    /// The nodes.conf that the server has synced in the current turn.
    pub(super) synced_nodes_conf: Option<Vec<u8>>,
}

fn disk_error(error: io::Error) -> RealServerError {
    RealServerError::system_call("access a node's files")(error)
}

impl NodeDisk {
    /// Creates a disk on which the existing files are durable.
    pub(super) fn new(directory: PathBuf) -> Result<NodeDisk, RealServerError> {
        let mut disk = NodeDisk {
            directory,
            config: DiskConfig::default(),
            sync_time: Span::ZERO,
            entries: BTreeMap::new(),
            last_turn: Time::ZERO,
            next_write_back: Time::ZERO + WRITE_BACK_INTERVAL,
            snapshot: None,
            synced_nodes_conf: None,
        };
        disk.sync_all()?;
        Ok(disk)
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn has_data_files(&self) -> io::Result<bool> {
        let mut files = Vec::new();
        list_files(&self.directory, Path::new(""), &mut files)?;
        // The allowlist enforces these extensions.
        let mut extensions = files.iter().filter_map(|(path, _)| path.extension());
        Ok(extensions.any(|extension| extension == "rdb" || extension == "aof"))
    }

    /// Copies the server's files and its log into the directory `to`.
    pub(super) fn copy_to(&self, to: &Path) -> io::Result<()> {
        let mut files = vec![(PathBuf::from(LOG_FILE), 0)];
        list_files(&self.directory, Path::new(""), &mut files)?;

        for (name, _inode) in &files {
            let target = to.join(name);
            fs::create_dir_all(target.parent().unwrap_or(to))?;
            fs::copy(self.directory.join(name), target)?;
        }
        Ok(())
    }

    pub(super) fn read(&self, name: impl AsRef<Path>) -> Option<Vec<u8>> {
        fs::read(self.directory.join(name)).ok()
    }

    /// Writes a file durably.
    pub(super) fn write(&mut self, name: &str, bytes: &[u8]) -> Result<(), RealServerError> {
        fs::write(self.directory.join(name), bytes).map_err(disk_error)?;
        self.scan().map_err(disk_error)?;
        if let Some(entry) = self.entries.get_mut(Path::new(name)) {
            entry.make_durable().map_err(disk_error)?;
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, name: &str) -> Result<(), RealServerError> {
        fs::remove_file(self.directory.join(name)).map_err(disk_error)?;
        self.scan().map_err(disk_error)
    }

    /// Performs the writeback that is due before the server runs.
    pub(super) fn begin_turn(&mut self, now: Time) -> Result<(), RealServerError> {
        if now >= self.next_write_back {
            self.next_write_back = now + WRITE_BACK_INTERVAL;
            self.write_back(now).map_err(disk_error)?;
        }
        self.last_turn = now;
        Ok(())
    }

    /// Starts an `fsync` of a file or a directory.
    pub(super) fn sync(&mut self, now: Time, inode: u64) -> Result<(), RealServerError> {
        self.complete_syncs(now);
        self.scan().map_err(disk_error)?;
        let Some((name, entry)) = self.entries.iter_mut().find(|(_, entry)| entry.inode == inode)
        else {
            return Ok(());
        };

        // Later versions sync a temporary file, whose name a patch may change.
        let image = FileImage::capture(&entry.file).map_err(disk_error)?;
        let starts_with_id =
            matches!(&image, FileImage::Bytes(bytes) if NodeId::from_argument(bytes).is_some());
        if starts_with_id || name.to_string_lossy().contains("nodes.conf") {
            self.synced_nodes_conf = Some(image.clone().into_bytes().map_err(disk_error)?);
        }
        if self.config.honours_fsync {
            entry.pending_sync = Some((now + self.sync_time, image));
        }
        Ok(())
    }

    pub(super) fn sync_all(&mut self) -> Result<(), RealServerError> {
        self.scan().map_err(disk_error)?;
        self.entries.values_mut().try_for_each(TrackedFile::make_durable).map_err(disk_error)
    }

    /// Discards the data that is not durable. The server must not be running.
    pub(super) fn simulate_power_loss(&mut self, now: Time) -> Result<(), RealServerError> {
        self.write_back(now).map_err(disk_error)?;
        if self.config.loses_unsynced {
            self.discard_unsynced().map_err(disk_error)?;
        }
        self.sync_all()
    }

    /// Reverts each dirty file to its durable contents. A dirty nodes.conf may be torn instead.
    fn discard_unsynced(&mut self) -> io::Result<()> {
        for (name, entry) in &mut self.entries {
            if !entry.is_dirty()? {
                continue;
            }
            let path = self.directory.join(name);
            let durable = entry.durable.take();

            let is_torn_write = self.config.torn_writes && name == Path::new("nodes.conf");
            if is_torn_write
                && let Ok(text) = fs::read_to_string(&path)
                && let Some(torn) = first_half(&text)
            {
                fs::write(path, torn)?;
            } else if let Some(image) = durable {
                fs::write(path, image.into_bytes()?)?;
            } else {
                fs::write(path, "")?;
            }
        }
        Ok(())
    }

    /// Copies the data files, including unsynced writes.
    pub(super) fn take_snapshot(&mut self) -> Result<(), RealServerError> {
        self.snapshot = Some(self.contents().map_err(disk_error)?);
        Ok(())
    }

    pub(super) fn restore(&mut self) -> Result<(), LockstepError> {
        let snapshot = self.snapshot.clone().ok_or(FaultError::NoSnapshot)?;
        self.replace(&snapshot, FaultError::NothingChanged)
    }

    pub(super) fn erase(&mut self) -> Result<(), LockstepError> {
        self.replace(&FileContents::new(), FaultError::NoFiles)
    }

    /// Replaces all data files, or returns `unchanged` if they already have these contents.
    fn replace(&mut self, new: &FileContents, unchanged: FaultError) -> Result<(), LockstepError> {
        let old = self.contents().map_err(disk_error)?;
        if old == *new {
            return Err(unchanged.into());
        }
        for name in old.keys() {
            fs::remove_file(self.directory.join(name)).map_err(disk_error)?;
        }
        // Subdirectories are never removed, so those of a snapshot still exist.
        for (name, bytes) in new {
            fs::write(self.directory.join(name), bytes).map_err(disk_error)?;
        }
        Ok(self.sync_all()?)
    }

    /// Reads every file except redis.conf, which is not part of a node's data.
    fn contents(&mut self) -> io::Result<FileContents> {
        self.scan()?;
        let names = self.entries.keys().filter(|name| *name != Path::new("redis.conf"));
        names.map(|name| Ok((name.clone(), fs::read(self.directory.join(name))?))).collect()
    }

    fn complete_syncs(&mut self, now: Time) {
        for entry in self.entries.values_mut() {
            if let Some((_, image)) = entry.pending_sync.take_if(|(ends, _)| *ends <= now) {
                entry.durable = Some(image);
                entry.dirty_since = None;
            }
        }
    }

    /// Makes the files durable that have been dirty for long enough, as the kernel does.
    fn write_back(&mut self, now: Time) -> io::Result<()> {
        self.complete_syncs(now);
        self.scan()?;

        for entry in self.entries.values_mut() {
            if !entry.is_dirty()? {
                entry.dirty_since = None;
                continue;
            }
            let dirty_since = *entry.dirty_since.get_or_insert(self.last_turn);
            if now.since(dirty_since) >= WRITE_BACK_AGE {
                entry.make_durable()?;
            }
        }
        Ok(())
    }

    /// Updates the entries for the files that the server has created, renamed or deleted.
    fn scan(&mut self) -> io::Result<()> {
        let mut files = Vec::new();
        list_files(&self.directory, Path::new(""), &mut files)?;

        // Match files by inode number, so that an entry follows a rename.
        let mut unmatched = std::mem::take(&mut self.entries);
        for (name, inode) in files {
            let entry = match remove_by_inode(&mut unmatched, inode) {
                Some(entry) => entry,
                None => TrackedFile::open(&self.directory.join(&name), inode)?,
            };
            self.entries.insert(name, entry);
        }

        // The contents of a replaced file survive until those of its replacement are durable.
        for (name, replaced) in unmatched {
            if let Some(replacement) = self.entries.get_mut(&name)
                && replacement.durable.is_none()
            {
                replacement.durable = replaced.durable;
                replacement.dirty_since = replaced.dirty_since;
            }
        }
        Ok(())
    }
}

fn remove_by_inode(
    entries: &mut BTreeMap<PathBuf, TrackedFile>,
    inode: u64,
) -> Option<TrackedFile> {
    let (name, _) = entries.iter().find(|(_, entry)| entry.inode == inode)?;
    let name = name.clone();
    entries.remove(&name)
}

/// Collects the path and the inode number of every file that belongs to the server.
fn list_files(root: &Path, prefix: &Path, found: &mut Vec<(PathBuf, u64)>) -> io::Result<()> {
    for entry in fs::read_dir(root.join(prefix))? {
        let entry = entry?;
        let name = prefix.join(entry.file_name());
        let kind = entry.file_type()?;
        if kind.is_dir() {
            list_files(root, &name, found)?;
        } else if kind.is_file() && name != Path::new(LOG_FILE) {
            // On overlayfs, the directory entry's inode number can differ from that of `fstat`.
            found.push((name, entry.metadata()?.ino()));
        }
    }
    Ok(())
}
