//! The flags of `docker`, `docker compose` and `kubectl`.

use crate::diagnostic::Diagnostic;
use crate::suggest;
use crate::words::Word;

/// The flags that a command accepts, separated by spaces.
#[derive(Clone, Copy)]
pub(crate) struct FlagSet {
    with_value: &'static str,
    /// The flags that only take a value after `=`.
    switches: &'static str,
    /// Further flags that take a value.
    global: &'static str,
}

pub(super) const NONE: FlagSet = FlagSet { with_value: "", switches: "", global: "" };
pub(super) const DOCKER: FlagSet = FlagSet {
    with_value: "-c --context -H --host --config -l --log-level",
    switches: "-D --debug",
    ..NONE
};
pub(super) const COMPOSE: FlagSet = FlagSet {
    with_value: "-f --file -p --project-name --project-directory --profile --env-file --ansi \
                 --progress",
    switches: "--compatibility",
    ..NONE
};
pub(super) const DOCKER_EXEC: FlagSet = FlagSet {
    with_value: "-e --env -u --user -w --workdir --detach-keys",
    switches: "-i --interactive -t --tty --privileged -d --detach",
    ..NONE
};
pub(super) const COMPOSE_EXEC: FlagSet = FlagSet {
    with_value: "-e --env -u --user -w --workdir",
    switches: "-i --interactive -t --tty -T --no-tty --no-TTY --privileged -d --detach",
    ..NONE
};
pub(super) const RUN: FlagSet = FlagSet {
    with_value: "-e --env -u --user -w --workdir --name --net --network --link -v --volume",
    switches: "-i --interactive -t --tty --rm --privileged",
    ..NONE
};
/// `--follow` prints the log up to now.
pub(super) const LOGS: FlagSet = FlagSet { with_value: "--tail", switches: "-f --follow", ..NONE };
pub(super) const STOP: FlagSet = FlagSet { with_value: "-t --time --timeout", ..NONE };
pub(super) const KILL: FlagSet = FlagSet { with_value: "-s --signal", ..NONE };
pub(super) const UP: FlagSet = FlagSet {
    switches: "-d --detach --wait --no-deps --no-recreate --build --remove-orphans",
    ..NONE
};

/// kubectl accepts its global flags before and after the subcommand.
const KUBECTL: FlagSet = FlagSet {
    global: "-n --namespace --context --cluster --kubeconfig --user --as --request-timeout",
    ..NONE
};
pub(super) const KUBECTL_EXEC: FlagSet = FlagSet {
    with_value: "-c --container --pod-running-timeout",
    switches: "-i --stdin -t --tty -q --quiet",
    ..KUBECTL
};
pub(super) const KUBECTL_LOGS: FlagSet =
    FlagSet { with_value: "--tail -c --container", switches: LOGS.switches, ..KUBECTL };
/// The flags of `delete`, `drain` and `rollout restart`.
pub(crate) const KUBECTL_PODS: FlagSet = FlagSet {
    with_value: "--grace-period --timeout --chunk-size --skip-wait-for-delete-timeout \
                 --field-manager -o --output",
    switches: "--force --now --all --disable-eviction --ignore-daemonsets --wait \
               --delete-emptydir-data --delete-local-data --ignore-not-found --cascade",
    ..KUBECTL
};

/// A flag and its value, which is `true` for a bare switch.
pub(crate) struct Flag<'a> {
    pub(crate) name: &'static str,
    pub(crate) value: &'a str,
    /// The word that contains the value.
    pub(crate) word: &'a Word,
}

impl FlagSet {
    /// Consumes flags up to the next operand or `--`.
    pub(super) fn read<'a>(self, words: &mut &'a [Word]) -> Result<Vec<Flag<'a>>, Diagnostic> {
        let mut flags = Vec::new();
        while words.first().is_some_and(|word| word.text.starts_with('-') && word.text != "--") {
            flags.extend(self.read_one(words)?);
        }
        Ok(flags)
    }

    /// Consumes a flag and its value, or several short flags that are combined as in `-it`.
    /// Consumes nothing if the next word is an operand.
    pub(crate) fn read_one<'a>(self, words: &mut &'a [Word]) -> Result<Vec<Flag<'a>>, Diagnostic> {
        let Some(word) = words.first().filter(|word| word.text.starts_with('-')) else {
            return Ok(Vec::new());
        };
        *words = &words[1..];
        if word.text.starts_with("--") || word.text == "-" {
            let (name, value) = word.text.split_once('=').unwrap_or((&word.text, ""));
            return Ok(vec![self.flag(name, value, word, words)?]);
        }

        let mut flags = Vec::new();
        for (offset, letter) in word.text.char_indices().skip(1) {
            let name = format!("-{letter}");
            if find(self.switches, &name).is_some() {
                flags.push(self.flag(&name, "", word, words)?);
                continue;
            }
            // The rest of the word is the value.
            let value = &word.text[offset + letter.len_utf8()..];
            flags.push(self.flag(&name, value.trim_start_matches('='), word, words)?);
            break;
        }
        Ok(flags)
    }

    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
        [self.with_value, self.switches, self.global].into_iter().flat_map(str::split_whitespace)
    }

    /// Looks up a flag, and consumes its value unless that is `attached`.
    fn flag<'a>(
        self,
        name: &str,
        attached: &'a str,
        word: &'a Word,
        following: &mut &'a [Word],
    ) -> Result<Flag<'a>, Diagnostic> {
        let Some(name) = self.names().find(|known| *known == name) else {
            return Err(self.unsupported(word));
        };
        if !attached.is_empty() {
            return Ok(Flag { name, value: attached, word });
        }
        if find(self.switches, name).is_some() {
            return Ok(Flag { name, value: "true", word });
        }

        let value = following.split_off_first().ok_or_else(|| word.missing_after("a value"))?;
        Ok(Flag { name, value: &value.text, word: value })
    }

    fn unsupported(self, word: &Word) -> Diagnostic {
        let names: Vec<&str> = self.names().collect();
        let written = word.text.split('=').next().unwrap_or_default();
        let long_names = names.iter().copied().filter(|name| name.starts_with("--"));
        let hint = match suggest::nearest(written, long_names) {
            _ if names.is_empty() => "remove it".to_owned(),
            Some(near) if written.starts_with("--") => {
                format!("remove it, or did you mean `{near}`?")
            }
            _ => format!("remove it, or use one of: {}", names.join(", ")),
        };
        let message = format!("unsupported flag `{}`", word.text);
        Diagnostic::new(message, word.span.clone(), "this is not simulated").hint(hint)
    }
}

fn find(list: &'static str, name: &str) -> Option<&'static str> {
    list.split_whitespace().find(|flag| *flag == name)
}
