//! Parses `sim why` questions.
//!
//! A question can be written in plain English or as a scenario condition, prefixed with `not` to
//! ask "why not". It can also refer to a lost write, a refused command or a violated invariant.

use crate::trace::RecordingOptions;
use crate::trace::why::incident::Incident;
use crate::trace::why::natural_language;
use crate::trace::why::natural_language::QuestionParseError;
use crate::trace::why::service::CLUSTER_OK;
use crate::trace::why::subject::Subject;
use sim_core::Slot;
use sim_engine::{Invariant, NodeNo};
use sim_scenario::Source;
use sim_scenario::condition::{self, ClusterInfoState, Condition};
use sim_scenario::diagnostic::{Diagnostic, Rejected, Topic};
use sim_scenario::plan::Plan;
use sim_scenario::query::{self, ClientQuery};
use sim_scenario::step::phrases;
use sim_scenario::words::{self, Cursor, Line, Word};

/// A question about a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// Asks why the subject is true.
    Why(Subject),
    /// Asks why the subject is false.
    WhyNot(Subject),
    /// Asks why an incident occurred.
    Incident(Incident),
    /// Asks why an incident did not happen.
    MissingIncident(Incident),
    /// Asks why a write was lost. The question can be limited to one key.
    LostWrite(Option<String>),
    /// Asks why a node refused a command. The string is a prefix of the command.
    RefusedCommand(NodeNo, String),
    /// Asks why any node refused a command.
    AnyRefusal,
    /// Asks why an invariant was violated.
    Violation(Invariant),
    /// Asks why clients could not read or write. The question can be limited to one slot.
    Outage(Option<Slot>),
    /// Asks why any node flagged this one as PFAIL.
    Suspicion(NodeNo),
    /// Asks why the config epoch of a master changed.
    EpochChange(Option<NodeNo>),
    /// Asks where the time of a failover went. The node is the winner or the old master.
    SlowFailover(Option<NodeNo>),
    /// Asks why a manual failover timed out. The node is the replica or its master.
    ExpiredFailover(Option<NodeNo>),
    /// Asks why the syncs of a replica fail.
    FailedSync(Option<NodeNo>),
    /// Asks what ended an outage.
    Recovery,
}

/// The supported forms of questions, for use in hints.
pub(crate) const FORMS: &str = "`why did 7000 fail?`, `why was there no failover?`; any `wait until` condition (`7001 sees \
    7000 fail`, `7003 info role = master`), preceded by `not` for \"why not\"; `lost KEY`; `NODE \
    refused COMMAND`; `broken INVARIANT`";

impl Question {
    /// Asks why the subject is true or, if negated, why it is false.
    pub(super) fn for_subject(subject: Subject, is_negated: bool) -> Question {
        if is_negated { Question::WhyNot(subject) } else { Question::Why(subject) }
    }

    /// Returns the recording options needed to answer the question.
    #[must_use]
    pub fn recording_options(&self) -> RecordingOptions {
        match self {
            Question::Why(subject) | Question::WhyNot(subject) => subject.recording_options(),
            Question::Outage(_) => CLUSTER_OK.recording_options(),
            Question::RefusedCommand(..) | Question::AnyRefusal => {
                RecordingOptions { records_rejections: true, ..RecordingOptions::default() }
            }
            Question::Incident(_)
            | Question::MissingIncident(_)
            | Question::LostWrite(_)
            | Question::Violation(_)
            | Question::Suspicion(_)
            | Question::EpochChange(_)
            | Question::SlowFailover(_)
            | Question::ExpiredFailover(_)
            | Question::FailedSync(_)
            | Question::Recovery => RecordingOptions::default(),
        }
    }

    /// Returns true if the run must check invariants.
    #[must_use]
    pub fn needs_checker(&self) -> bool {
        matches!(self, Question::Violation(_))
    }

    /// Returns true if a text that also parses as a condition, such as "cluster recovers", means
    /// that condition and not this question.
    fn yields_to_condition(&self) -> bool {
        matches!(
            self,
            Question::Suspicion(_)
                | Question::EpochChange(_)
                | Question::SlowFailover(_)
                | Question::FailedSync(_)
                | Question::Recovery
        )
    }

    /// Returns a looser version of the question, for use if its premise is false. By "the cluster
    /// failed", users usually mean that some node refused clients, not that all of them did.
    #[must_use]
    pub fn fallback(&self) -> Option<Question> {
        match self {
            Question::Why(Subject::Condition(Condition::Cluster(ClusterInfoState::Fail))) => {
                Some(Question::WhyNot(Subject::Condition(Condition::Cluster(ClusterInfoState::Ok))))
            }
            _ => None,
        }
    }

    /// Parses a question.
    ///
    /// # Errors
    /// Returns a diagnostic with a hint if the question is not recognised.
    pub fn parse(text: &str, plan: &Plan) -> Result<Question, Box<Rejected>> {
        // Quote the text as in a scenario file, so that diagnostic spans line up.
        let needs_no_escapes = !text.contains(['"', '\\', '\n']);
        let shown = if needs_no_escapes { format!("\"{text}\"") } else { text.to_owned() };
        let source = Source::new("the question", shown);
        if let Ok(question) = parse_formal(text, &source, plan, parse_condition_question) {
            return Ok(question);
        }

        // Try plain English before the synonyms for conditions, so that "7002 failed" is read as a
        // question about an incident and not about a flag.
        let plain_english = match natural_language::parse_query(text, &plan.roster) {
            Ok(question) if !question.yields_to_condition() => return Ok(question),
            other => other,
        };
        let with_synonyms = parse_formal(text, &source, plan, |cursor| {
            phrases::parse_condition(cursor, parse_condition_question)
        });
        let mut diagnostic = match with_synonyms {
            Ok(question) => return Ok(question),
            Err(diagnostic) => diagnostic,
        };
        let unknown_word = match plain_english {
            Ok(question) => return Ok(question),
            Err(QuestionParseError::UnknownWord(word)) => Some(word),
            Err(QuestionParseError::UnsupportedQuestion) => None,
        };

        // An error about the syntax of conditions would not help with a plain-English question.
        if text.trim_start().to_lowercase().starts_with("why") {
            diagnostic = unknown_word
                .and_then(|word| unknown_word_error(text, &word, &source, plan))
                .unwrap_or_else(|| unrecognised_error(&source));
        }
        if !matches!(diagnostic.topic, Topic::UnknownNode | Topic::AmbiguousPhrase) {
            diagnostic = diagnostic.hint(format!("supported questions: {FORMS}"));
        }
        Err(Box::new(Rejected { source, diagnostics: vec![diagnostic] }))
    }
}

fn unrecognised_error(source: &Source) -> Diagnostic {
    let label = "if the question is about a node, name that node";
    Diagnostic::new("unrecognised question", 0..source.file().text.len(), label)
}

/// Builds the diagnostic for an unknown word in a plain-English question.
fn unknown_word_error(text: &str, word: &str, source: &Source, plan: &Plan) -> Option<Diagnostic> {
    let line = Line::new(text.to_owned(), 0..source.file().text.len(), source);
    let words = line.words().ok()?;
    let found =
        words.into_iter().find(|candidate| candidate.text.to_lowercase().starts_with(word))?;
    let found = Word { text: word.to_owned(), ..found };
    if word.starts_with(|first: char| first.is_ascii_digit()) {
        return words::node(&found, &plan.roster).err();
    }
    let message = format!("unknown word `{word}` in the question");
    Some(Diagnostic::new(message, found.span, "not recognised"))
}

/// Parses `lost KEY`, `broken INVARIANT` or `NODE refused COMMAND`. Any other text is passed to the
/// parser `parse_condition`.
fn parse_formal(
    text: &str,
    source: &Source,
    plan: &Plan,
    parse_condition: fn(&mut Cursor<'_>) -> Result<Question, Diagnostic>,
) -> Result<Question, Diagnostic> {
    let line = Line::new(text.to_owned(), 0..source.file().text.len(), source);
    let words = line.words()?;
    let mut cursor = Cursor::new(&line, &words, &plan.roster);
    if cursor.take_if("lost").is_some() {
        let key = cursor.rest_words().first().map(|word| word.text.clone());
        return Ok(Question::LostWrite(key));
    }
    if cursor.take_if("broken").is_some() {
        return cursor.invariant("the name of an invariant").map(Question::Violation);
    }
    if words.get(1).is_some_and(|word| word.text == "refused") {
        let node = cursor.node()?;
        cursor.keyword("refused")?;
        return Ok(Question::RefusedCommand(node, cursor.rest().trim().to_owned()));
    }
    parse_condition(&mut cursor)
}

/// Parses a query or a condition as a "why" question, or as "why not" if it is negated.
fn parse_condition_question(cursor: &mut Cursor<'_>) -> Result<Question, Diagnostic> {
    if query::is_at_query(cursor) {
        let query = query::parse(cursor)?;
        let is_negated = query.negated;
        let subject = match query.role_condition() {
            Some(condition) => Subject::Condition(condition),
            None => Subject::Reply(ClientQuery { negated: false, ..query }),
        };
        return Ok(Question::for_subject(subject, is_negated));
    }

    let condition = condition::parse(cursor)?;
    cursor.finish()?;
    Ok(match condition {
        Condition::Not(inner) => Question::WhyNot(Subject::Condition(*inner)),
        // This is how a phrase such as `7000 is not master` is parsed.
        Condition::All(parts) => match parts.as_slice() {
            [Condition::Running(_, true), Condition::Not(inner)] => {
                Question::WhyNot(Subject::Condition((**inner).clone()))
            }
            _ => Question::Why(Subject::Condition(Condition::All(parts))),
        },
        condition => Question::Why(Subject::Condition(condition)),
    })
}
