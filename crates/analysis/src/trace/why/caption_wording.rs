//! Parses questions that quote a caption about two nodes, such as "why did 7001 mark 7000 as FAIL?".

use crate::trace::why::question::Question;
use crate::trace::why::subject::Subject;
use sim_scenario::NodeDirectory;
use sim_scenario::condition::{Condition, PeerStatus};

const FILLER_WORDS: [&str; 13] =
    ["why", "did", "do", "does", "has", "have", "is", "was", "also", "as", "a", "yet", "been"];
const NEGATIONS: [&str; 7] = ["not", "never", "didn't", "doesn't", "hasn't", "isn't", "wasn't"];

/// Parses the normalised words of a question.
pub(super) fn parse(words: &[String], directory: &NodeDirectory) -> Option<Question> {
    // A caption gives its own reason after a colon, which is no part of the question.
    let end = words.iter().position(|word| word.ends_with(':')).map_or(words.len(), |at| at + 1);
    let mut words = Vec::from_iter(words[..end].iter().map(|word| word.trim_end_matches(':')));
    words.retain(|word| !word.is_empty() && !FILLER_WORDS.contains(word));
    let negations = words.iter().filter(|word| NEGATIONS.contains(word)).count();
    words.retain(|word| !NEGATIONS.contains(word));

    let node = |word| directory.find(word).ok();
    let (observer, peer, status) = match words[..] {
        [observer, "mark" | "marks" | "marked" | "flag" | "flags" | "flagged", peer, flag]
        | [observer, "first", "to", "mark", peer, flag]
        | [peer, "marked" | "flagged", flag, "by", observer] => (observer, peer, status_of(flag)?),
        [replica, "start" | "starts" | "started", "replicating", master]
        | [replica, "become" | "becomes" | "became", "replica", "of", master] => {
            (replica, replica, PeerStatus::ReplicaOf(node(master)?))
        }
        [observer, "forget" | "forgets" | "forgot", peer] => (observer, peer, PeerStatus::Unknown),
        _ => return None,
    };
    let condition = Condition::PeerStatus(node(observer)?, node(peer)?, status);
    Some(Question::for_subject(Subject::Condition(condition), negations % 2 == 1))
}

fn status_of(flag: &str) -> Option<PeerStatus> {
    match flag {
        "fail" | "failed" => Some(PeerStatus::Fail),
        "pfail" => Some(PeerStatus::Pfail),
        _ => None,
    }
}
