//! `sim playground -o`: writes the WebAssembly playground, if it was embedded at build time.

use std::io;
use std::path::Path;

use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::output::{OutputFile, OutputKind};

/// The page built by `web/build`.
#[cfg(feature = "playground")]
const PAGE: Option<&[u8]> = Some(include_bytes!(env!(
    "PLAYGROUND",
    "the `playground` feature embeds a file: run web/build, and set PLAYGROUND to the absolute \
        path of its playground.html"
)));
#[cfg(not(feature = "playground"))]
const PAGE: Option<&[u8]> = None;

const BUILD_HINT: &str = "\
`sim playground` without `-o` works in every build. For a file to hand out, run
this in a clone of the sources:
    rustup target add wasm32-unknown-unknown
    web/build
and open target/playground/playground.html. This takes about five minutes. To
embed that file in `sim`, also run
    PLAYGROUND=\"$PWD/target/playground/playground.html\" \\
        cargo install --locked --path . --features playground";

/// Playgrounds are recognised by their title.
const PLAYGROUND_FILES: OutputKind = OutputKind {
    name: "a playground written by sim",
    matches: |head| head.contains("<title>A Redis Cluster to play with"),
};

pub(super) fn run(path: &Path) -> CliResult {
    write(PAGE, path)
}

fn write(page: Option<&[u8]>, path: &Path) -> CliResult {
    let Some(page) = page else {
        return Err(CliError::usage(
            "this program was built without the WebAssembly playground",
            BUILD_HINT,
        ));
    };
    let output = OutputFile::at(path, PLAYGROUND_FILES)?;
    output.write(|file: &mut dyn io::Write| file.write_all(page))?;
    Ok(ExitStatus::Success)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn page_overwrites_only_another_playground() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        let page = b"<!doctype html><title>A Redis Cluster to play with</title>";
        for _ in 0..2 {
            write(Some(page), &path("play.html")).unwrap();
            assert_eq!(fs::read(dir.path().join("play.html")).unwrap(), page);
        }
        fs::write(dir.path().join("letter.html"), "Dear Ann").unwrap();
        assert!(write(Some(page), &path("letter.html")).is_err());
        assert_eq!(fs::read(dir.path().join("letter.html")).unwrap(), b"Dear Ann");
        assert!(write(None, &path("none.html")).is_err());
        assert!(!dir.path().join("none.html").exists());
    }
}
