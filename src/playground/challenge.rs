//! Handles the playground's requests to list, open and judge challenges.

use serde_json::{Value, json};

use crate::challenge::{
    AttemptResult, Challenge, ChallengeError, ChallengeLink, ChallengeStart, format_step_count,
    names,
};
use crate::playground::PageErrors;
use crate::playground::error::{self, PageError};
use sim_scenario::durations::duration;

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
    let allowed_steps: Vec<String> =
        challenge.allowed_steps.iter().map(ToString::to_string).collect();
    let start =
        ChallengeStart::of(&challenge).map_err(|rejected| error::from_diagnostics(&rejected))?;
    let words: Vec<_> =
        challenge.allowed_steps.iter().map(|pattern| pattern.words(&start)).collect();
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
        "tools": allowed_steps,
        "time": duration(challenge.time_limit),
        "best": format_step_count(challenge.best_step_count()),
        "beat": link.steps.map(format_step_count),
        "text": challenge.base,
    }))
}

/// Judges a player's scenario. If it solves the challenge, the reply includes a link for sharing
/// the result.
pub(super) fn evaluate(name: &str, text: &str) -> Result<Value, PageErrors> {
    let challenge = Challenge::named(name).map_err(|error| vec![error.into()])?;
    let review = challenge.review("scenario", text.as_bytes());
    let review = review.map_err(|rejected| error::from_diagnostics(&rejected))?;
    let mut reply = match review.result {
        AttemptResult::Unsolved(reason) => json!({ "done": false, "why": reason }),
        AttemptResult::Solved(solution) => {
            let link =
                ChallengeLink { challenge: challenge.name.clone(), steps: Some(solution.steps) };
            let moments: Vec<_> = solution
                .key_events
                .iter()
                .map(|(time, text)| json!([time.as_micros(), text]))
                .collect();
            json!({
                "done": true,
                "result": solution.describe(challenge.best_step_count()),
                "moments": moments,
                "solution": challenge.solution,
                "explanation": challenge.explanation,
                "link": link.to_string(),
            })
        }
    };

    reply["account"] = json!(review.account);
    reply["decided"] = json!(review.decided_at.0);
    reply["settled"] = json!(review.settled_at.0);
    reply["moves"] = review.moves.iter().map(|(at, step)| json!([at.0, step])).collect();
    reply["ignored"] = json!(review.ignored);
    reply["delay"] = json!(review.delay.0);
    reply["text"] = json!(review.scenario);
    Ok(reply)
}
