//! Keeps a second search out of a campaign directory, where each would delete the other's findings.

use std::fs::{File, TryLockError};
use std::path::Path;

use crate::driver::error::{CampaignError, CampaignResult, write_error};

/// The file is never removed, because another process may have opened it already.
pub(super) const LOCK_FILE: &str = ".lock";

/// The exclusive right to change a campaign. It also ends with the process, however that exits.
#[derive(Debug)]
pub(super) struct DirectoryLock(File);

impl DirectoryLock {
    pub(super) fn acquire(directory: &Path) -> CampaignResult<DirectoryLock> {
        let path = directory.join(LOCK_FILE);
        let opened = File::options().create(true).write(true).truncate(false).open(&path);
        let file = opened.map_err(write_error(&path))?;
        match file.try_lock() {
            Ok(()) => Ok(DirectoryLock(file)),
            Err(TryLockError::WouldBlock) => Err(CampaignError::InUse(directory.to_owned())),
            Err(TryLockError::Error(error)) => Err(CampaignError::Write { path, error }),
        }
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Closing the file is not enough while a forked child shares it.
        let _ = self.0.unlock();
    }
}
