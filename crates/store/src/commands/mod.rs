//! Commands for the Redis data types.
//!
//! Each handler takes a [`Db`], which provides the arguments, the keyspace and the services of the
//! [`DbHost`]. The server has already checked arity, permissions and key slots.

/// Defines `read`, `write` and `write_or_create` for a data type. These functions return the key's
/// value, or a WRONGTYPE error if the key holds a different type.
macro_rules! accessors {
    ($variant:ident, $type:ty) => {
        pub(super) fn read<'d>(
            db: &'d mut Db<'_>,
            key: Key<'_>,
        ) -> Result<Option<&'d $type>, CommandError> {
            match db.read(key) {
                None => Ok(None),
                Some(Value::$variant(value)) => Ok(Some(value)),
                Some(_) => Err(CommandError::WRONG_TYPE),
            }
        }

        pub(super) fn write<'d>(
            db: &'d mut Db<'_>,
            key: Key<'_>,
        ) -> Result<Option<&'d mut $type>, CommandError> {
            match db.write(key) {
                None => Ok(None),
                Some(Value::$variant(value)) => Ok(Some(value)),
                Some(_) => Err(CommandError::WRONG_TYPE),
            }
        }

        pub(super) fn write_or_create<'d>(
            db: &'d mut Db<'_>,
            key: Key<'_>,
        ) -> Result<&'d mut $type, CommandError> {
            if !db.exists(key) {
                db.keys_mut().insert(key, Value::$variant(Default::default()));
                db.notify_created(&key);
            }
            write(db, key)?.ok_or(CommandError::WRONG_TYPE)
        }
    };
}

pub mod bitfield;
pub mod bits;
pub mod blocking;
pub mod cluster_scan;
mod db;
pub mod error;
mod events;
pub mod float_increment;
mod float_syntax;
pub mod geo;
pub mod hash;
pub mod hash_expiry;
pub mod hyperloglog;
pub mod key;
pub mod lcs;
pub mod list;
pub mod list_move;
pub mod list_pop;
mod random_member;
pub mod scan;
pub mod set;
pub mod set_count;
pub mod sort;
pub mod sorted_set;
pub mod stream;
pub mod string;
mod time_unit;

pub use db::{Db, DbHost};
pub use error::{CommandError, CommandResult};
pub use events::EventClass;
pub use time_unit::TimeUnit;

/// The iteration order over a sorted set or a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Forward,
    Reverse,
}
