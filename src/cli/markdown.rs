//! A page of the manual as text for a terminal.

use std::io::{self, Write};

use anstyle::Style;

use sim_runner::report::width::Width;

const BOLD: Style = Style::new().bold();

/// A part of a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PageBlock {
    /// A heading, and its level.
    Heading(usize, String),
    /// A paragraph, or a point of a list.
    Text(String),
    /// Text whose lines stay as they are.
    Code(String),
    /// A table: its head, and its rows.
    Table(Vec<String>, Vec<Vec<String>>),
}

/// The parts of a page that is written in Markdown, as far as our manual uses it.
pub(super) fn blocks(markdown: &str) -> Vec<PageBlock> {
    let mut blocks = Vec::new();
    // Whether the next line goes on with the paragraph before it.
    let mut goes_on = false;
    let mut lines = markdown.lines();
    while let Some(line) = lines.next() {
        let is_text = !line.is_empty() && !line.starts_with(['#', '|']) && !line.starts_with("```");
        match blocks.last_mut() {
            _ if line.starts_with("```") => {
                let code: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
                blocks.push(PageBlock::Code(code.join("\n")));
            }
            Some(PageBlock::Text(text)) if is_text && goes_on && !line.starts_with("- ") => {
                *text += &format!(" {}", plain(line.trim()));
            }
            Some(PageBlock::Table(_, rows)) if line.starts_with('|') && goes_on => {
                // Below the head stands a line of dashes.
                rows.extend((!line.starts_with("|--")).then(|| cells(line)));
            }
            _ if line.starts_with('|') => blocks.push(PageBlock::Table(cells(line), Vec::new())),
            _ if line.starts_with('#') => {
                let text = line.trim_start_matches('#');
                blocks.push(PageBlock::Heading(line.len() - text.len(), plain(text.trim())));
            }
            _ if is_text => blocks.push(PageBlock::Text(plain(line))),
            _ => {}
        }
        goes_on = is_text || line.starts_with('|');
    }
    blocks
}

/// The cells of a row. A bar that belongs to the text is written `\|`.
fn cells(row: &str) -> Vec<String> {
    const BAR: &str = "\u{0}";
    let row = row.replace("\\|", BAR);
    let cells = row.trim().trim_matches('|').split('|');
    cells.map(|cell| plain(cell.trim()).replace(BAR, "|")).collect()
}

/// A text without bold letters and without the targets of links.
fn plain(text: &str) -> String {
    let mut text = text.replace("**", "");
    while let Some(middle) = text.find("](")
        && let Some(begin) = text[..middle].rfind('[')
        && let Some(length) = text[middle..].find(')')
    {
        let name = text[begin + 1..middle].to_owned();
        text.replace_range(begin..=middle + length, &name);
    }
    text
}

impl PageBlock {
    /// Prints it, with an empty line above it.
    pub(super) fn print(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out)?;
        match self {
            PageBlock::Heading(_, text) => bold(width, "", text, out),
            PageBlock::Text(text) => {
                let (before, text) = match text.strip_prefix("- ") {
                    Some(text) => ("- ", text),
                    None => ("", text.as_str()),
                };
                write!(out, "{}", width.hanging(before, text))
            }
            PageBlock::Code(text) => text.lines().try_for_each(|line| writeln!(out, "  {line}")),
            PageBlock::Table(head, rows) => {
                rows.iter().try_for_each(|cells| row(head, cells, width, out))
            }
        }
    }
}

/// A row of a table: its first cell, and the others below it. Wide tables name the column of each cell.
fn row(head: &[String], cells: &[String], width: Width, out: &mut dyn Write) -> io::Result<()> {
    let Some((name, others)) = cells.split_first() else { return Ok(()) };
    // Without their backticks, several steps on one line would read as a single step.
    let is_step = head.first().is_some_and(|title| title == "step" || title.ends_with("condition"));
    let name = match is_step {
        true => name.replace("`, then `", "\n").replace("`, `", "\n"),
        false => name.clone(),
    };
    let name = name.replace('`', "");
    let mut others = head.iter().skip(1).zip(others).filter(|(_, cell)| !cell.is_empty());
    if head.len() > 3 {
        bold(width, "  ", &name, out)?;
        return others.try_for_each(|(title, cell)| {
            write!(out, "{}", width.hanging("      ", &format!("{title}: {cell}")))
        });
    }
    let meaning = others.next_back().map_or("", |(_, cell)| cell);
    let between: String =
        others.map(|(title, cell)| format!(" ({title}: {})", cell.replace('`', ""))).collect();
    format!("{name}{between}").lines().try_for_each(|line| bold(width, "  ", line, out))?;
    write!(out, "{}", width.hanging("      ", meaning))
}

fn bold(width: Width, indent: &str, text: &str, out: &mut dyn Write) -> io::Result<()> {
    let lines = width.behind(indent.len()).lines(text);
    lines.iter().try_for_each(|line| writeln!(out, "{indent}{BOLD}{line}{BOLD:#}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_read_in_blocks() {
        let page = "# A [page](a.md)\n\nSome **bold**\ntext\n- a point\n\n| step | does |\n|---|---|\n\
                    | `a \\| b` | c |\n\n```sh\n# ls\n```\n";
        let texts = |texts: &[&str]| texts.iter().map(|&text| text.to_owned()).collect::<Vec<_>>();
        assert_eq!(
            blocks(page),
            [
                PageBlock::Heading(1, "A page".to_owned()),
                PageBlock::Text("Some bold text".to_owned()),
                PageBlock::Text("- a point".to_owned()),
                PageBlock::Table(texts(&["step", "does"]), vec![texts(&["`a | b`", "c"])]),
                PageBlock::Code("# ls".to_owned()),
            ]
        );
    }
}
