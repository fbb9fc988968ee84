//! Builds the shell commands that replay test cases and findings.

use textwrap::core::display_width;

use crate::Signature;
use sim_runner::report::shell;
use sim_store::rng::Seed;

/// Identifies a finding within its campaign. One test case can have several violations, so the seed
/// is followed by a hash of the signature.
#[must_use]
pub fn finding_id(seed: Seed, signature: &Signature) -> String {
    // FNV-1a, because the hashers of the standard library may change between releases.
    let mix = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let text = format!("{}: {}", signature.invariant.name(), signature.id());
    format!("{}-{:04x}", seed.0, text.bytes().fold(0x811c_9dc5, mix) >> 16)
}

/// The arguments that are common to all replay commands of a campaign.
#[derive(Debug, Clone, Default)]
pub struct ReplayCommand {
    /// The arguments of `sim fuzz` that identify the campaign.
    pub fuzz_args: Vec<String>,
    /// The options of `sim run`.
    pub run_args: Vec<String>,
}

impl ReplayCommand {
    /// Returns the command that replays a seed or a finding ID, in POSIX shell syntax. Lines that
    /// would be wider than `width` are continued with a backslash.
    pub(super) fn lines(&self, id: &str, width: usize) -> Vec<String> {
        let plain = |text: &str| vec![text.to_owned()];
        let mut words = vec![plain("  sim fuzz")];
        words.extend(self.fuzz_args.iter().map(|arg| escaped(arg)));
        words.extend([plain(&format!("--show {id}")), plain("| sim run -")]);
        words.extend(self.run_args.iter().map(|arg| escaped(arg)));
        let whole = words.iter().map(|word| word.concat()).collect::<Vec<_>>().join(" ");
        if display_width(&whole) <= width {
            return vec![whole];
        }
        let (mut lines, mut line) = (Vec::new(), String::new());
        let fits = |line: &str, more: &str| display_width(line) + display_width(more) + 2 <= width;
        for word in &words {
            let text = word.concat();
            if !fits(&line, &text) && fits(INDENT, &text) {
                lines.push(std::mem::replace(&mut line, INDENT.to_owned()) + "\\");
            }
            for unit in word {
                // An indent would split the word in two.
                if !fits(&line, unit) {
                    lines.push(std::mem::take(&mut line) + "\\");
                }
                line.push_str(unit);
            }
            line.push(' ');
        }
        line.pop();
        lines.push(line);
        lines
    }
}

const INDENT: &str = "    ";

/// Escapes an argument for the shell. A line may be continued between any two of the parts.
fn escaped(arg: &str) -> Vec<String> {
    if arg.is_empty() {
        return vec![shell::quote(arg)];
    }
    arg.chars().map(|c| shell::quote(&c.to_string())).collect()
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn the_shell_sees_the_original_arguments_at_any_width() {
        let path = format!("my hunt/it's $HOME; \"*\"/클러스터/{}", "x".repeat(50));
        let fuzz_args = vec!["--out".to_owned(), path.clone()];
        let command = ReplayCommand { fuzz_args, run_args: Vec::new() };
        for width in [24, 37, 80, 200] {
            let lines = command.lines("7-abcd", width);
            assert!(lines.iter().all(|line| display_width(line) <= width), "{lines:#?}");
            let sim = r#"sim() { if [ $1 = run ]; then cat; else printf '%s\n' "$@"; fi; }"#;
            let script = format!("{sim}\n{}", lines.join("\n"));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            let seen = String::from_utf8(output.stdout).unwrap();
            assert_eq!(seen, format!("fuzz\n--out\n{path}\n--show\n7-abcd\n"), "{script}");
        }
    }
}
