//! The options that SET, GETEX and MSETEX share.

use crate::commands::string::condition::ValueCondition;
use crate::commands::{CommandError, Db, TimeUnit};
use sim_core::{Millis, Since};

const ALLOWS_NX_WITH_GET: Since = Since::redis(7, 0);
const ALLOWS_REPEATED_COMPARISON: Since = Since::REDIS;

/// The command whose options are parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StringCommand {
    Set,
    GetEx,
    MsetEx,
}

/// The TTL option.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Expiry {
    /// No TTL option. SET clears the TTL and GETEX keeps it.
    #[default]
    Unspecified,
    /// The KEEPTTL option of SET and MSETEX.
    KeepTtl,
    /// The PERSIST option of GETEX and INCREX.
    Persist,
    /// The EX, PX, EXAT or PXAT option. `time_index` is the position of its argument.
    At { time_index: usize, unit: TimeUnit },
}

impl Expiry {
    /// Returns the time at which the key expires. The TTL argument must be positive.
    pub(super) fn deadline(self, db: &Db<'_>) -> Result<Option<Millis>, CommandError> {
        let Expiry::At { time_index, unit } = self else { return Ok(None) };
        let number = db.integer_arg(time_index)?;
        match unit.deadline(number, db.now) {
            Some(deadline) if number > 0 => Ok(Some(deadline)),
            _ => Err(db.invalid_expire_time()),
        }
    }

    pub(super) fn is_absolute(self) -> bool {
        matches!(self, Expiry::At { unit, .. } if unit.is_absolute)
    }
}

/// The condition under which a key is set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SetCondition {
    /// NX.
    Absent,
    /// XX.
    Present,
    Value(ValueCondition),
}

#[derive(Debug, Default)]
pub(super) struct SetOptions<'a> {
    pub(super) expiry: Expiry,
    pub(super) condition: Option<SetCondition>,
    /// The value or digest of a [`SetCondition::Value`].
    pub(super) operand: &'a [u8],
    pub(super) get: bool,
}

impl<'a> SetOptions<'a> {
    /// Parses the options starting at `index`. If an option is repeated, the last value wins.
    pub(super) fn parse(
        db: &Db<'a>,
        mut index: usize,
        command: StringCommand,
    ) -> Result<SetOptions<'a>, CommandError> {
        let is_set = command == StringCommand::Set;
        let is_getex = command == StringCommand::GetEx;

        let mut options = SetOptions::default();
        while index < db.args.len() {
            let has_value = index + 1 < db.args.len();
            if !is_getex && db.arg_matches(index, "nx") {
                options.set_condition(SetCondition::Absent)?;
            } else if !is_getex && db.arg_matches(index, "xx") {
                options.set_condition(SetCondition::Present)?;
            } else if is_set && db.arg_matches(index, "get") {
                options.get = true;
            } else if is_getex && db.arg_matches(index, "persist") {
                options.set_expiry(Expiry::Persist)?;
            } else if !is_getex && db.arg_matches(index, "keepttl") {
                options.set_expiry(Expiry::KeepTtl)?;
            } else if has_value && let Some(unit) = TimeUnit::named(db.arg(index)) {
                index += 1;
                options.set_expiry(Expiry::At { time_index: index, unit })?;
            } else if is_set
                && has_value
                && let Some(condition) = ValueCondition::parse_option(db, index)
            {
                if options.condition.is_some() && !ALLOWS_REPEATED_COMPARISON.is_in(db.release) {
                    return Err(CommandError::SYNTAX);
                }
                index += 1;
                options.set_condition(SetCondition::Value(condition))?;
                options.operand = db.arg(index);
            } else {
                return Err(CommandError::SYNTAX);
            }
            index += 1;
        }

        let is_nx_get = options.get && options.condition == Some(SetCondition::Absent);
        if is_nx_get && !ALLOWS_NX_WITH_GET.is_in(db.release) {
            return Err(CommandError::SYNTAX);
        }
        Ok(options)
    }

    /// Returns true for a comparison, and for NX together with GET.
    pub(super) fn are_newer_than_redis_6(&self) -> bool {
        match self.condition {
            Some(SetCondition::Value(_)) => true,
            Some(SetCondition::Absent) => self.get,
            Some(SetCondition::Present) | None => false,
        }
    }

    /// Sets the condition. Fails if a different one was given before.
    fn set_condition(&mut self, condition: SetCondition) -> Result<(), CommandError> {
        if self.condition.is_some_and(|earlier| earlier != condition) {
            return Err(CommandError::SYNTAX);
        }
        self.condition = Some(condition);
        Ok(())
    }

    /// Sets the TTL option. Fails if a different one was given before.
    fn set_expiry(&mut self, expiry: Expiry) -> Result<(), CommandError> {
        match (self.expiry, expiry) {
            (Expiry::Unspecified, _)
            | (Expiry::KeepTtl, Expiry::KeepTtl)
            | (Expiry::Persist, Expiry::Persist) => {}
            (Expiry::At { unit: old, .. }, Expiry::At { unit: new, .. }) if old == new => {}
            _ => return Err(CommandError::SYNTAX),
        }
        self.expiry = expiry;
        Ok(())
    }
}
