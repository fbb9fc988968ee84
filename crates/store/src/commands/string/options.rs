//! The options that SET, GETEX and MSETEX share.

use crate::commands::string::condition::Comparison;
use crate::commands::{CommandError, Db, TimeUnit};
use crate::rules::Since;
use crate::time::Millis;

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
    /// The KEEPTTL option of SET, or the PERSIST option of GETEX.
    Keyword,
    /// The EX, PX, EXAT or PXAT option. `word` is the index of the argument that holds the time.
    At { word: usize, unit: TimeUnit },
}

impl Expiry {
    /// Returns the time at which the key expires. The TTL argument must be positive.
    pub(super) fn deadline(self, db: &Db<'_>) -> Result<Option<Millis>, CommandError> {
        let Expiry::At { word, unit } = self else { return Ok(None) };
        let number = db.integer(word)?;
        let deadline = unit.deadline(number, db.now).filter(|_| number > 0);
        deadline.map(Some).ok_or_else(|| db.invalid_expire_time())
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
    Value(Comparison),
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
    /// Parses the options starting at index `at`. If an option is repeated, the last value wins.
    pub(super) fn parse(
        db: &Db<'a>,
        mut at: usize,
        command: StringCommand,
    ) -> Result<SetOptions<'a>, CommandError> {
        let mut options = SetOptions::default();
        let (sets, is_set) = (command != StringCommand::GetEx, command == StringCommand::Set);
        while at < db.args.len() {
            let has_value = at + 1 < db.args.len();
            if sets && db.is(at, "nx") {
                options.require(SetCondition::Absent)?;
            } else if sets && db.is(at, "xx") {
                options.require(SetCondition::Present)?;
            } else if is_set && db.is(at, "get") {
                options.get = true;
            } else if db.is(at, if sets { "keepttl" } else { "persist" })
                && !matches!(options.expiry, Expiry::At { .. })
            {
                options.expiry = Expiry::Keyword;
            } else if let Some(unit) = TimeUnit::named(db.arg(at)).filter(|_| has_value) {
                at += 1;
                options.expire_in(at, unit)?;
            } else if let Some(comparison) = Comparison::named(db, at)
                && (is_set && has_value)
                && (options.condition.is_none() || ALLOWS_REPEATED_COMPARISON.is_in(db.release))
            {
                at += 1;
                options.require(SetCondition::Value(comparison))?;
                options.operand = db.arg(at);
            } else {
                return Err(CommandError::SYNTAX);
            }
            at += 1;
        }
        let is_nx_get = options.get && options.condition == Some(SetCondition::Absent);
        if is_nx_get && !ALLOWS_NX_WITH_GET.is_in(db.release) {
            return Err(CommandError::SYNTAX);
        }
        Ok(options)
    }

    fn require(&mut self, condition: SetCondition) -> Result<(), CommandError> {
        match self.condition.replace(condition) {
            Some(other) if other != condition => Err(CommandError::SYNTAX),
            _ => Ok(()),
        }
    }

    fn expire_in(&mut self, word: usize, unit: TimeUnit) -> Result<(), CommandError> {
        match std::mem::replace(&mut self.expiry, Expiry::At { word, unit }) {
            Expiry::Unspecified => Ok(()),
            Expiry::At { unit: other, .. } if other == unit => Ok(()),
            _ => Err(CommandError::SYNTAX),
        }
    }
}
