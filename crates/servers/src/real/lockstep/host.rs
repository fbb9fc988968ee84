//! Problems of the machine that runs the servers.

use std::io;

use rustix::io::Errno;

/// Returns true if an error means that the machine has run out of a resource.
pub(super) fn is_shortage(error: &io::Error) -> bool {
    use Errno as E;
    let shortages = [E::NOSPC, E::DQUOT, E::FBIG, E::MFILE, E::NFILE, E::NOMEM, E::AGAIN];
    Errno::from_io_error(error).is_some_and(|errno| shortages.contains(&errno))
}
