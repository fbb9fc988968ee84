//! Parses questions in plain English, such as "why did 7000 fail?" or "why was there no failover?".
//!
//! Every word must be recognised. A question with an unknown word is rejected, to avoid answering a
//! different question by mistake.

use crate::story::why::incident::Incident;
use crate::story::why::question::Question;
use crate::story::why::subject::Subject;
use sim_engine::network::NodeNo;
use sim_scenario::condition::{Condition, PeerStatus, State};
use sim_scenario::roster::Roster;
use sim_store::slot::Slot;

/// Words that do not affect the meaning of a question.
const FILLERS: &str = "why did do does was were is are has have had been be being am there a an the that this these \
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
const FAILED_TO: [&str; 4] = [" fail to ", " fails to ", " failed to ", " failing to "];
/// The keywords for each topic.
const TOPICS: [(QuestionTopic, &str); 12] = [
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
        "ok serve serves served serving available up work works working healthy online",
    ),
    (QuestionTopic::Loss, "lost lose loses losing loss missing disappear disappeared vanished"),
    (QuestionTopic::Data, "write writes writing read reads data key keys"),
    (QuestionTopic::Slots, "slot slots"),
    (
        QuestionTopic::Migration,
        "migration migrations migrate migrated migrating import imported export exported move moves moved moving \
         reshard resharding",
    ),
];

/// Returns true if a space-separated list contains the word.
fn is_in(list: &str, word: &str) -> bool {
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
}

/// Parses a question in plain English.
///
/// # Errors
/// Returns the first unknown word, or `None` if all words are known but do not form a supported
/// question.
pub(super) fn read(text: &str, roster: &Roster) -> Result<Question, Option<String>> {
    if let Some(key) = lost_key(text, roster) {
        return Ok(Question::Lost(Some(key.to_owned())));
    }
    let text = text.to_lowercase().replace('’', "'").replace(" over", "-over");
    let text = FAILED_TO.iter().fold(text, |text, failed_to| text.replace(failed_to, " not "));
    let trim = |word: &str| word.trim_matches(['?', '!', '.', ',', '"']).to_owned();
    let mut words: Vec<String> = text.split_whitespace().map(trim).collect();
    let slot = take_slot(&mut words);
    let (mut nodes, mut topics, mut is_negated) = (Vec::new(), Vec::new(), false);
    for word in words.iter().filter(|word| !word.is_empty() && !is_in(FILLERS, word)) {
        if let Ok(node) = roster.find(word.strip_suffix("'s").unwrap_or(word)) {
            nodes.push(node);
        } else if is_in(NEGATIONS, word) {
            is_negated = !is_negated;
        } else {
            let known = TOPICS.iter().find(|(_, words)| is_in(words, word));
            let topic = known.ok_or_else(|| Some(word.clone()))?.0;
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
    if nodes.is_empty() && is_about_outage(&topics, is_negated) {
        return Ok(Question::Outage(slot));
    }
    if slot.is_some() {
        return Err(None);
    }
    question(&nodes, &topics, is_negated).ok_or(None)
}

/// Removes and returns the number that follows the word "slot".
fn take_slot(words: &mut Vec<String>) -> Option<Slot> {
    let index = words.iter().position(|word| word == "slot")? + 1;
    let slot = Slot::new(words.get(index)?.parse().ok()?)?;
    words.remove(index);
    Some(slot)
}

fn is_about_outage(topics: &[QuestionTopic], is_negated: bool) -> bool {
    use QuestionTopic::{Cluster, Data, Delay, Failure, Refusal, Service, Slots};
    match topics {
        [Cluster | Slots, Failure | Refusal | Delay]
        | [Refusal | Delay]
        | [Refusal, Cluster | Slots]
        | [Data, Delay]
        | [Data, Slots, Failure | Refusal | Delay] => !is_negated,
        [Cluster | Slots, Service] | [Service] | [Data, Slots] => is_negated,
        _ => false,
    }
}

/// Returns the key in "why was KEY lost?" or "why was key KEY lost?". The first form does not accept
/// words that have a meaning in questions, such as "data".
fn lost_key<'t>(text: &'t str, roster: &Roster) -> Option<&'t str> {
    let is = |list: &str, word: &str| is_in(list, &word.to_lowercase());
    let words = text.trim_end_matches(['?', ' ']).split_whitespace();
    let words: Vec<&str> = words.skip_while(|word| is("why", word)).collect();
    let [verb, subject @ .., state] = words.as_slice() else { return None };
    let has_meaning = |word: &str| {
        let mut lists = TOPICS.iter().map(|(_, words)| *words).chain([FILLERS, NEGATIONS]);
        // An article cannot be the subject.
        word != "a" && lists.any(|list| is(list, word))
            || is("anything something", word)
            || roster.find(word).is_ok()
    };
    let key = match *subject {
        ["key", key] | ["the", "key", key] => key,
        [key] if !has_meaning(key) => key,
        _ => return None,
    };
    (is("was is", verb) && is("lost gone missing", state))
        .then(|| key.trim_matches(['`', '\'', '"']))
}

fn question(nodes: &[NodeNo], topics: &[QuestionTopic], is_negated: bool) -> Option<Question> {
    let ask = |condition: Condition, negated: bool| {
        let subject = Subject::Condition(condition);
        Some(if negated { Question::WhyNot(subject) } else { Question::Why(subject) })
    };
    let happened = |incident: Incident| {
        Some(match is_negated {
            true => Question::Missing(incident),
            false => Question::Incident(incident),
        })
    };
    match (nodes, topics) {
        (
            &[node],
            [QuestionTopic::Failure]
            | [QuestionTopic::Master | QuestionTopic::Replica, QuestionTopic::Failure],
        ) => happened(Incident::Failure(node)),
        (
            &[],
            [QuestionTopic::Failover]
            | [
                QuestionTopic::Cluster | QuestionTopic::Master | QuestionTopic::Replica,
                QuestionTopic::Failover,
            ]
            | [QuestionTopic::Failover, QuestionTopic::Master | QuestionTopic::Replica]
            | [QuestionTopic::Replica, QuestionTopic::Failover, QuestionTopic::Master]
            | [QuestionTopic::Replica, QuestionTopic::Master],
        ) => happened(Incident::Failover(None)),
        // "Why did the failover fail?" asks why there was no failover.
        (&[], [QuestionTopic::Failover, QuestionTopic::Failure]) if !is_negated => {
            Some(Question::Missing(Incident::Failover(None)))
        }
        (
            &[node],
            [QuestionTopic::Failover]
            | [QuestionTopic::Master | QuestionTopic::Replica, QuestionTopic::Failover]
            | [QuestionTopic::Failover, QuestionTopic::Master | QuestionTopic::Replica],
        ) => happened(Incident::Failover(Some(node))),
        (&[node], [QuestionTopic::Loss, QuestionTopic::Slots]) => {
            happened(Incident::SlotsLost(node))
        }
        (&[] | &[_], [QuestionTopic::Migration, QuestionTopic::Failure]) if !is_negated => {
            Some(Question::Incident(Incident::FailedMigration(nodes.first().copied())))
        }
        (
            &[] | &[_],
            [QuestionTopic::Migration]
            | [QuestionTopic::Migration, QuestionTopic::Slots]
            | [QuestionTopic::Slots, QuestionTopic::Migration],
        ) if is_negated => {
            Some(Question::Incident(Incident::FailedMigration(nodes.first().copied())))
        }
        (&[node], [QuestionTopic::Master]) => {
            ask(Condition::Sees(node, node, PeerStatus::Master), is_negated)
        }
        (&[node], [QuestionTopic::Replica]) => {
            ask(Condition::Sees(node, node, PeerStatus::Replica), is_negated)
        }
        (&[node], [QuestionTopic::Refusal]) => ask(Condition::State(node, State::Fail), is_negated),
        (
            &[],
            [QuestionTopic::Data, QuestionTopic::Refusal | QuestionTopic::Failure]
            | [QuestionTopic::Refusal, QuestionTopic::Data],
        ) if !is_negated => Some(Question::Refusal),
        (&[], [QuestionTopic::Data]) if is_negated => Some(Question::Refusal),
        (
            &[node],
            [QuestionTopic::Data, QuestionTopic::Refusal]
            | [QuestionTopic::Refusal, QuestionTopic::Data],
        ) if !is_negated => Some(Question::Refused(node, String::new())),
        (&[node], [QuestionTopic::Service]) => ask(Condition::State(node, State::Ok), is_negated),
        (
            &[],
            [QuestionTopic::Cluster, QuestionTopic::Failure | QuestionTopic::Refusal]
            | [QuestionTopic::Refusal],
        ) => ask(Condition::Cluster(State::Ok), !is_negated),
        (&[], [QuestionTopic::Cluster, QuestionTopic::Service] | [QuestionTopic::Service]) => {
            ask(Condition::Cluster(State::Ok), is_negated)
        }
        (
            &[],
            [QuestionTopic::Loss]
            | [QuestionTopic::Loss, QuestionTopic::Data]
            | [QuestionTopic::Data, QuestionTopic::Loss],
        ) if !is_negated => Some(Question::Lost(None)),
        _ => None,
    }
}
