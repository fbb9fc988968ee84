//! Handles the playground's requests to list, open and judge challenges.

use serde_json::{Value, json};

use crate::challenge::{AttemptResult, Challenge, ChallengeLink, NoChallenge, steps};
use crate::playground::Mistakes;
use crate::playground::mistake::{self, PageMistake};
use sim_runner::story::telling::duration;

impl From<NoChallenge> for PageMistake {
    fn from(error: NoChallenge) -> PageMistake {
        PageMistake::plain(error.to_string()).hint(error.hint())
    }
}

/// Lists all challenges, each with a one-line description.
pub(super) fn list() -> Result<Value, Mistakes> {
    let all = Challenge::all().map_err(|error| vec![error.into()])?;
    let entry = |its: &Challenge| json!({ "name": its.name, "line": its.line() });
    Ok(json!({ "challenges": all.iter().map(entry).collect::<Vec<_>>() }))
}

/// Returns the challenge for a link such as `1.lost-write.3`.
pub(super) fn open(link: &str) -> Result<Value, Mistakes> {
    let bad = |error: crate::challenge::BadLink| {
        vec![PageMistake::plain(error.to_string()).hint(error.hint())]
    };
    let link: ChallengeLink = link.parse().map_err(bad)?;
    let its = Challenge::named(&link.challenge).map_err(|error| vec![error.into()])?;
    let tools: Vec<String> = its.tools.iter().map(ToString::to_string).collect();
    Ok(json!({
        "name": its.name,
        "number": its.number,
        "title": its.title,
        "task": its.task,
        "tools": tools,
        "time": duration(its.lasts),
        "best": steps(its.best()),
        "beat": link.steps.map(steps),
        "text": its.ground,
    }))
}

/// Judges a player's scenario. If it solves the challenge, the reply includes a link for sharing
/// the result.
pub(super) fn judge(name: &str, text: &str) -> Result<Value, Mistakes> {
    let its = Challenge::named(name).map_err(|error| vec![error.into()])?;
    let attempt = its.judge("scenario", text.as_bytes());
    Ok(match attempt.map_err(|rejected| mistake::of(&rejected))? {
        AttemptResult::NotYet(why) => json!({ "done": false, "why": why }),
        AttemptResult::Done(feat) => {
            let link = ChallengeLink { challenge: its.name.clone(), steps: Some(feat.steps) };
            let moment =
                |(at, text): &(sim_store::time::Span, String)| json!([at.as_micros(), text]);
            json!({
                "done": true,
                "result": feat.sentence(its.best()),
                "moments": feat.moments.iter().map(moment).collect::<Vec<_>>(),
                "why": its.why,
                "link": link.to_string(),
            })
        }
    })
}
