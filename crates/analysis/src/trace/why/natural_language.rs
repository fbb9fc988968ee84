//! Parses questions in plain English, such as "why did 7000 fail?" or "why was there no failover?".
//!
//! Every word must be recognised. A question with an unknown word is rejected, to avoid answering a
//! different question by mistake.

use crate::trace::why::caption_wording;
use crate::trace::why::incident::Incident;
use crate::trace::why::question::Question;
use crate::trace::why::subject::Subject;
use sim_core::Slot;
use sim_engine::NodeNo;
use sim_scenario::NodeDirectory;
use sim_scenario::condition::{ClusterInfoState, Condition, PeerStatus};

/// Words that do not affect the meaning of a question.
const FILLER_WORDS: &str = "why did do does was were is are has have had been be being am there a an the that this these \
    those it its it's itself own to in of on for from as at by all any some one each \
    i we you me us my our your mine ours \
    can could would will should able ever yet still now again anymore more longer just so suddenly please really \
    actually currently then today moment automatically automatic new \
    client clients app apps application applications user users request requests command commands \
    node nodes server servers instance instances place state marked declared considered become became \
    go goes going went gone get gets getting got take takes taken took \
    happen happens happened occur occurred triggered acknowledged";
/// Words that negate a question.
const NEGATIONS: &str = "not no never nobody none nothing cannot can't cant couldn't didn't didnt doesn't doesnt don't \
    dont won't wouldn't wasn't weren't isn't aren't hasn't haven't unable";
/// Phrases that count as a negation, as in "failed to take over".
const NEGATING_PHRASES: [&str; 4] = [" fail to ", " fails to ", " failed to ", " failing to "];
/// The keywords for each topic.
const TOPICS: [(QuestionTopic, &str); 21] = [
    (
        QuestionTopic::Failure,
        "fail fails failed failing failure down die dies died dead crash crashed unreachable offline",
    ),
    (
        QuestionTopic::Failover,
        "failover failovers fail-over takeover take-over taking-over promoted promote promotion elected election \
         replaced replace takes-over took-over taken-over fails-over failed-over win wins won chosen",
    ),
    (QuestionTopic::Master, "master masters primary primaries"),
    (QuestionTopic::Replica, "replica replicas slave slaves demoted"),
    (QuestionTopic::Cluster, "cluster redis everything"),
    (
        QuestionTopic::Refusal,
        "refuse refuses refused refusing reject rejects rejected rejecting error errors clusterdown unavailable \
         outage outages downtime unserved",
    ),
    (QuestionTopic::Delay, "held delayed blocked stalled hang hangs hung"),
    (
        QuestionTopic::Service,
        "ok service serve serves served serving available up work works working healthy online",
    ),
    (QuestionTopic::Loss, "lost lose loses losing loss missing disappear disappeared vanished"),
    (QuestionTopic::Data, "write writes writing read reads data key keys"),
    (QuestionTopic::Slots, "slot slots"),
    (
        QuestionTopic::Migration,
        "migration migrations migrate migrated migrating import imported export exported move moves moved moving \
         reshard resharding",
    ),
    (QuestionTopic::Suspicion, "pfail suspected flagged"),
    (QuestionTopic::Epoch, "epoch epochs config configepoch current currentepoch"),
    (
        QuestionTopic::Change,
        "change changes changed increase increases increased bump bumps bumped higher",
    ),
    (QuestionTopic::Slowness, "long slow"),
    (QuestionTopic::Manual, "manual manually planned"),
    (
        QuestionTopic::Timeout,
        "timeout time-out times-out timed-out timing-out expire expires expired abort aborts aborted",
    ),
    (
        QuestionTopic::Success,
        "succeed succeeds succeeded complete completes completed finish finishes finished",
    ),
    (QuestionTopic::Sync, "sync syncs synced syncing resync resyncs resynced replication"),
    (
        QuestionTopic::Recovery,
        "recover recovers recovered recovery return returns returned end ends ended",
    ),
];

/// The reason why a text is not a question in plain English.
#[derive(Debug)]
pub(super) enum QuestionParseError {
    /// The first word that is not recognised.
    UnknownWord(String),
    /// All words are known, but they do not form a supported question.
    UnsupportedQuestion,
}

/// Returns true if a space-separated list contains the word.
fn contains_word(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known == word)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum QuestionTopic {
    Failure,
    Failover,
    Master,
    Replica,
    Cluster,
    Refusal,
    Delay,
    Service,
    Loss,
    Data,
    Slots,
    Migration,
    Suspicion,
    Epoch,
    Change,
    Slowness,
    Recovery,
    Sync,
    Manual,
    Timeout,
    Success,
}

/// Parses a question in plain English.
pub(super) fn parse_query(
    text: &str,
    directory: &NodeDirectory,
) -> Result<Question, QuestionParseError> {
    if let Some(key) = lost_key(text, directory) {
        return Ok(Question::LostWrite(Some(key.to_owned())));
    }

    let mut words = normalised_words(text);
    if let Some(question) = caption_wording::parse(&words, directory) {
        return Ok(question);
    }
    let slot = take_slot(&mut words);
    let has_duration = take_duration(&mut words);

    // Apart from fillers, each word must be a node, a negation or a keyword.
    let mut nodes = Vec::new();
    let mut topics = Vec::new();
    let mut is_negated = false;
    for word in words.iter().filter(|word| !word.is_empty() && !contains_word(FILLER_WORDS, word)) {
        if let Ok(node) = directory.find(word.strip_suffix("'s").unwrap_or(word)) {
            nodes.push(node);
        } else if contains_word(NEGATIONS, word) {
            is_negated = !is_negated;
        } else {
            let Some(&(topic, _)) =
                TOPICS.iter().find(|(_, keywords)| contains_word(keywords, word))
            else {
                return Err(QuestionParseError::UnknownWord(word.clone()));
            };
            if !topics.contains(&topic) {
                topics.push(topic);
            }
        }
    }

    // In a question about data, "gone" means "lost". Elsewhere, as in "a node has gone down", it is
    // ignored.
    if topics == [QuestionTopic::Data] && words.iter().any(|word| word == "gone") {
        topics.push(QuestionTopic::Loss);
    }
    // Ignore the word "cluster" in a question about data.
    if topics.contains(&QuestionTopic::Data) {
        topics.retain(|&topic| topic != QuestionTopic::Cluster);
    }

    // Only a question about an outage can name a slot.
    if nodes.is_empty() && is_about_outage(&topics, is_negated) {
        return Ok(Question::Outage(slot));
    }
    if slot.is_some() {
        return Err(QuestionParseError::UnsupportedQuestion);
    }
    if has_duration {
        topics.retain(|&topic| topic != QuestionTopic::Slowness);
        topics.push(QuestionTopic::Slowness);
    }
    build_question(&nodes, &topics, is_negated)
        .or(parse_state_question(&nodes, &topics, is_negated))
        .ok_or(QuestionParseError::UnsupportedQuestion)
}

/// Builds a question about PFAIL, an epoch, the length of a failover or a recovery.
fn parse_state_question(
    nodes: &[NodeNo],
    topics: &[QuestionTopic],
    is_negated: bool,
) -> Option<Question> {
    use QuestionTopic::{
        Change, Cluster, Epoch, Failover, Recovery, Refusal, Service, Slots, Slowness, Suspicion,
    };

    if is_negated || nodes.len() > 1 {
        return None;
    }
    let node = nodes.first().copied();
    Some(match topics {
        [Suspicion] => Question::Suspicion(node?),
        // "Up" is a keyword of another topic, as in "why did the epoch go up?".
        [Epoch] | [Epoch, Change | Service] | [Change, Epoch] | [Cluster, Epoch, Change] => {
            Question::EpochChange(node)
        }
        [Failover, Slowness] | [Slowness, Failover] => Question::SlowFailover(node),
        [Recovery] | [Cluster | Refusal | Service | Slots, Recovery] if node.is_none() => {
            Question::Recovery
        }
        _ => return None,
    })
}

/// Splits a question into lowercase words without punctuation. Phrases such as "take over" and
/// "failed to" become one word.
fn normalised_words(text: &str) -> Vec<String> {
    let mut text = text.to_lowercase().replace('’', "'").replace(" over", "-over");
    for verb in ["time", "times", "timed", "timing"] {
        text = text.replace(&format!(" {verb} out"), &format!(" {verb}-out"));
    }
    for phrase in NEGATING_PHRASES {
        text = text.replace(phrase, " not ");
    }
    text.split_whitespace()
        .map(|word| word.trim_matches(['?', '!', '.', ',', '"']).to_owned())
        .collect()
}

/// Removes and returns the number that follows the word "slot".
fn take_slot(words: &mut Vec<String>) -> Option<Slot> {
    let index = words.iter().position(|word| word == "slot")? + 1;
    let slot = Slot::new(words.get(index)?.parse().ok()?)?;
    words.remove(index);
    Some(slot)
}

/// Removes a phrase such as "take 22 seconds" or "for 5s", and returns true if there is one. The
/// answer states the actual duration.
fn take_duration(words: &mut Vec<String>) -> bool {
    const VERBS: &str = "take takes took last lasts lasted for";
    const APPROXIMATION_WORDS: &str = "about around almost nearly";
    const UNITS: &str = "ms milliseconds s sec secs second seconds m min minute minutes";

    for verb in 0..words.len() {
        let is_approximate =
            words.get(verb + 1).is_some_and(|word| contains_word(APPROXIMATION_WORDS, word));
        let number = verb + 1 + usize::from(is_approximate);
        let Some(word) = words.get(number).filter(|_| contains_word(VERBS, &words[verb])) else {
            continue;
        };

        let suffix = word.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
        let unit = number + usize::from(suffix.is_empty());
        let name =
            if suffix.is_empty() { words.get(unit).map_or("", String::as_str) } else { suffix };
        if suffix.len() < word.len() && contains_word(UNITS, name) {
            words.drain(verb..=unit);
            return true;
        }
    }
    false
}

fn is_about_outage(topics: &[QuestionTopic], is_negated: bool) -> bool {
    use QuestionTopic::{Cluster, Data, Delay, Failure, Recovery, Refusal, Service, Slots};
    match topics {
        // The answer to "why was there no outage?" has to say if there was one.
        [Refusal] | [Cluster | Slots, Refusal] | [Refusal, Cluster | Slots] => true,
        [Cluster | Slots, Failure | Delay]
        | [Delay]
        | [Data, Delay]
        | [Data, Slots, Failure | Refusal | Delay] => !is_negated,
        [Cluster | Slots, Service | Recovery] | [Service | Recovery] | [Data, Slots] => is_negated,
        _ => false,
    }
}

/// Returns the key in "why was KEY lost?" or "why was key KEY lost?". The first form does not accept
/// words that have a meaning in questions, such as "data".
fn lost_key<'t>(text: &'t str, directory: &NodeDirectory) -> Option<&'t str> {
    let words = text.trim_end_matches(['?', ' ']).split_whitespace();
    let words: Vec<&str> = words.skip_while(|word| word.to_lowercase() == "why").collect();
    let [verb, subject @ .., state] = words.as_slice() else { return None };
    if !contains_word("was is", &verb.to_lowercase())
        || !contains_word("lost gone missing", &state.to_lowercase())
    {
        return None;
    }

    let key = match *subject {
        ["key", key] | ["the", "key", key] => key,
        [key] if !is_reserved(key) && directory.find(key).is_err() => key,
        _ => return None,
    };
    Some(key.trim_matches(['`', '\'', '"']))
}

/// Returns true if a word has a meaning as the subject of a question.
fn is_reserved(word: &str) -> bool {
    // An article cannot be the subject.
    if word == "a" {
        return false;
    }
    let word = word.to_lowercase();

    // These topics have nothing to do with a loss, so their words can be keys.
    let is_about_data = |(topic, _): &&(QuestionTopic, &str)| {
        use QuestionTopic::{
            Change, Epoch, Manual, Recovery, Slowness, Success, Suspicion, Sync, Timeout,
        };
        !matches!(
            topic,
            Recovery | Suspicion | Epoch | Change | Slowness | Sync | Manual | Timeout | Success
        )
    };
    let keywords = TOPICS.iter().filter(is_about_data).map(|(_, keywords)| *keywords);
    keywords
        .chain([FILLER_WORDS, NEGATIONS, "anything something"])
        .any(|list| contains_word(list, &word))
}

/// Builds the question for the nodes and topics that were mentioned, in order of appearance.
fn build_question(
    nodes: &[NodeNo],
    topics: &[QuestionTopic],
    is_negated: bool,
) -> Option<Question> {
    use QuestionTopic::{
        Cluster, Data, Failover, Failure, Loss, Master, Migration, Refusal, Replica, Service,
        Slots, Success, Sync,
    };

    let node = match *nodes {
        [] => None,
        [node] => Some(node),
        _ => return None,
    };
    if is_about_expired_failover(topics, is_negated) {
        return Some(Question::ExpiredFailover(node));
    }
    if let Some(incident) = incident(node, topics) {
        return Some(if is_negated {
            Question::MissingIncident(incident)
        } else {
            Question::Incident(incident)
        });
    }

    let ask = |condition, negated| Question::for_subject(Subject::Condition(condition), negated);
    Some(match (node, topics) {
        // "Why did the failover fail?" asks why there was no failover.
        (None, [Failover, Failure]) if !is_negated => {
            Question::MissingIncident(Incident::Failover(None))
        }

        (_, [Failover, Success] | [Cluster, Failover, Success]) if is_negated => {
            Question::MissingIncident(Incident::Failover(node))
        }

        // Failed syncs.
        (_, [Sync] | [Replica, Sync] | [Sync, Service | Success]) if is_negated => {
            Question::FailedSync(node)
        }
        (_, [Sync, Failure] | [Replica, Sync, Failure] | [Sync, Replica, Failure])
            if !is_negated =>
        {
            Question::FailedSync(node)
        }

        // Slot migrations.
        (_, [Migration, Failure]) if !is_negated => {
            Question::Incident(Incident::FailedMigration(node))
        }
        (_, [Migration] | [Migration, Slots] | [Slots, Migration]) if is_negated => {
            Question::Incident(Incident::FailedMigration(node))
        }

        // The state of a node or of the cluster.
        (Some(node), [Master]) => {
            ask(Condition::PeerStatus(node, node, PeerStatus::Master), is_negated)
        }
        (Some(node), [Replica]) => {
            ask(Condition::PeerStatus(node, node, PeerStatus::Replica), is_negated)
        }
        (Some(node), [Refusal]) => ask(Condition::State(node, ClusterInfoState::Fail), is_negated),
        (Some(node), [Service]) => ask(Condition::State(node, ClusterInfoState::Ok), is_negated),
        (None, [Cluster, Failure | Refusal] | [Refusal]) => {
            ask(Condition::Cluster(ClusterInfoState::Ok), !is_negated)
        }
        (None, [Cluster, Service] | [Service]) => {
            ask(Condition::Cluster(ClusterInfoState::Ok), is_negated)
        }

        // Refused commands and lost writes.
        (None, [Data, Refusal | Failure] | [Refusal, Data]) if !is_negated => Question::AnyRefusal,
        (None, [Data]) if is_negated => Question::AnyRefusal,
        (Some(node), [Data, Refusal] | [Refusal, Data]) if !is_negated => {
            Question::RefusedCommand(node, String::new())
        }
        (None, [Loss] | [Loss, Data] | [Data, Loss]) if !is_negated => Question::LostWrite(None),
        _ => return None,
    })
}

/// Returns true for a failover that timed out, and for a manual one that did not succeed.
fn is_about_expired_failover(topics: &[QuestionTopic], is_negated: bool) -> bool {
    use QuestionTopic::{Cluster, Failover, Failure, Manual, Replica, Service, Success, Timeout};

    let mut outcome = topics.to_vec();
    outcome.retain(|topic| !matches!(topic, Cluster | Failover | Manual | Replica));
    let is_manual = topics.contains(&Manual);
    topics.contains(&Failover)
        && match outcome[..] {
            [Timeout] => !is_negated,
            [Failure] => is_manual && !is_negated,
            [] | [Service | Success] => is_manual && is_negated,
            _ => false,
        }
}

/// Returns the failure, failover or loss of slots that the topics describe.
fn incident(node: Option<NodeNo>, topics: &[QuestionTopic]) -> Option<Incident> {
    use QuestionTopic::{Cluster, Failover, Failure, Loss, Master, Replica, Slots};

    match (node, topics) {
        (Some(node), [Failure] | [Master | Replica, Failure]) => Some(Incident::Failure(node)),
        (Some(node), [Loss, Slots]) => Some(Incident::SlotsLost(node)),
        (_, [Failover] | [Master | Replica, Failover] | [Failover, Master | Replica]) => {
            Some(Incident::Failover(node))
        }
        (None, [Cluster, Failover] | [Replica, Failover, Master] | [Replica, Master]) => {
            Some(Incident::Failover(None))
        }
        _ => None,
    }
}
