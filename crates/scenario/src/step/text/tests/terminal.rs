//! Strategies for terminal commands.

use sim_engine::NodeNo;
use std::num::NonZeroU32;

use proptest::collection::vec;
use proptest::prelude::*;

use crate::files::FILES;
use crate::filters::Filter;
use crate::node_directory::NodeDirectory;
use crate::step::text::keyword_for;
use crate::step::text::tests::any::{node, one_of, text};
use crate::step::{CatFile, CliRunMode, Command, InputLine, RedisCli};

pub(super) fn filter() -> impl Strategy<Value = Filter> {
    let pattern = text().prop_filter("single line", |text| !text.contains(['\n', '\t', '-']));
    let filter = |words: Vec<String>| Filter::parse(words).ok();
    prop_oneof![
        pattern.prop_map(|text| vec!["grep".to_owned(), "-F".to_owned(), text]),
        Just(["awk", "{print $1, $3}"].map(str::to_owned).to_vec()),
        Just(["wc", "-l"].map(str::to_owned).to_vec()),
    ]
    .prop_filter_map("invalid filter", filter)
}

pub(super) fn redis_cli() -> impl Strategy<Value = RedisCli> {
    let mode = prop_oneof![
        Just(CliRunMode::Foreground),
        Just(CliRunMode::Background),
        Just(CliRunMode::SameSideAsNode(NodeNo(0)))
    ];
    let whole = (vec(text(), 0..4), mode).prop_map(|(behind, mode)| {
        let words = ["-p", "7000", "get"].map(str::to_owned).into_iter().chain(behind);
        RedisCli::new(words.collect(), mode)
    });
    let aborted = (1_u32..).prop_map(|requests| {
        let words = ["--cluster", "fix", "127.0.0.1:7000"].map(str::to_owned);
        RedisCli::new(words.into(), CliRunMode::Aborted(NonZeroU32::new(requests).unwrap()))
    });
    let typed = vec("[ -~&&[^\"'\\\\]]{0,9}", 0..3);
    (prop_oneof![whole, aborted], typed).prop_map(|(cli, typed)| {
        let line = |text| InputLine::new(text, 0..0);
        RedisCli { stdin: typed.into_iter().map(line).collect(), ..cli }
    })
}

pub(super) fn program(directory: &NodeDirectory) -> impl Strategy<Value = Command> + use<> {
    let names = directory.names();
    let document =
        (node(), one_of(&FILES), vec(filter(), 0..3)).prop_map(move |(node, file, filters)| {
            let path = format!("{}/{}", names[node.index()], keyword_for(&FILES, &file));
            Command::Cat(CatFile { node, file, path, filters })
        });
    prop_oneof![
        redis_cli().prop_map(Command::RedisCli),
        Just(Command::Version),
        node().prop_map(Command::Server),
        document,
        Just(Command::NoOp),
    ]
}
