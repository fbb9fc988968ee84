//! Handles the playground's requests to list, open and judge challenges.

use serde_json::{Value, json};

use crate::challenge::{
    AttemptResult, Challenge, ChallengeError, ChallengeLink, ChallengeStart, names, steps,
};
use crate::playground::PageErrors;
use crate::playground::error::{self, PageError};
use sim_runner::story::narration::duration;

impl From<ChallengeError> for PageError {
    fn from(error: ChallengeError) -> PageError {
        PageError::plain(error.to_string()).hint(error.hint())
    }
}

/// Lists all challenges, each with a one-line description.
pub(super) fn list() -> Result<Value, PageErrors> {
    let all = Challenge::all().map_err(|error| vec![error.into()])?;
    let entries = all
        .iter()
        .map(|entry| json!({ "name": entry.name, "title": entry.title, "line": entry.line() }));
    Ok(json!({ "challenges": entries.collect::<Vec<_>>() }))
}

/// Returns the challenge for a link such as `1.lost-write.3`.
pub(super) fn open(link: &str) -> Result<Value, PageErrors> {
    let link = link
        .parse::<ChallengeLink>()
        .map_err(|error| vec![PageError::plain(error.to_string()).hint(error.hint())])?;
    let challenge = Challenge::named(&link.challenge).map_err(|error| vec![error.into()])?;
    let tools: Vec<String> = challenge.tools.iter().map(ToString::to_string).collect();
    let start = ChallengeStart::of(&challenge).map_err(|rejected| error::of(&rejected))?;
    let words: Vec<_> = challenge.tools.iter().map(|tool| tool.words(&start)).collect();
    Ok(json!({
        "name": challenge.name,
        "number": challenge.number,
        "count": names().count(),
        // Numbers start at 1, so this challenge's number is the index of the next one.
        "next": names().nth(challenge.number),
        "start": start.at.0,
        "end": start.end.0,
        "words": words,
        "title": challenge.title,
        "task": challenge.task,
        "tools": tools,
        "time": duration(challenge.lasts),
        "best": steps(challenge.best()),
        "beat": link.steps.map(steps),
        "text": challenge.ground,
    }))
}

/// Judges a player's scenario. If it solves the challenge, the reply includes a link for sharing
/// the result.
pub(super) fn judge(name: &str, text: &str) -> Result<Value, PageErrors> {
    let challenge = Challenge::named(name).map_err(|error| vec![error.into()])?;
    let review = challenge.review("scenario", text.as_bytes());
    let review = review.map_err(|rejected| error::of(&rejected))?;
    let mut reply = match review.result {
        AttemptResult::NotYet(why) => json!({ "done": false, "why": why }),
        AttemptResult::Done(solution) => {
            let link =
                ChallengeLink { challenge: challenge.name.clone(), steps: Some(solution.steps) };
            let moments: Vec<_> = solution
                .moments
                .iter()
                .map(|(time, text)| json!([time.as_micros(), text]))
                .collect();
            json!({
                "done": true,
                "result": solution.sentence(challenge.best()),
                "moments": moments,
                "why": challenge.why,
                "link": link.to_string(),
            })
        }
    };

    reply["decided"] = json!(review.decided.0);
    reply["settled"] = json!(review.settled.0);
    reply["moves"] = review.moves.iter().map(|(at, step)| json!([at.0, step])).collect();
    reply["ignored"] = json!(review.ignored);
    reply["delay"] = json!(review.delay.0);
    reply["text"] = json!(review.scenario);
    Ok(reply)
}
