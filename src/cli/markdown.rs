//! Renders the Markdown of the manual for a terminal.
//!
//! Only the syntax that the manual uses is supported: headings, paragraphs, flat lists, fenced code
//! and tables. HTML comments are skipped if they start a line.

use std::io::{self, Write};

use anstyle::Style;

use sim_runner::report::width::Width;

const BOLD: Style = Style::new().bold();

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PageBlock {
    /// The level and the text of a heading.
    Heading(usize, String),
    /// A paragraph, or a list item including its marker.
    Text(String),
    /// A code block, which is printed without wrapping.
    Code(String),
    /// The header and the rows of a table.
    Table(Vec<String>, Vec<Vec<String>>),
}

/// Parses a Markdown page into blocks.
pub(super) fn blocks(markdown: &str) -> Vec<PageBlock> {
    let mut blocks = Vec::new();
    // True if the previous line belongs to a paragraph or table that this line can continue.
    let mut is_open = false;
    let mut lines = markdown.lines();
    while let Some(line) = lines.next() {
        let is_markup = ["#", "|", "```", "<!--"].iter().any(|prefix| line.starts_with(prefix));
        let is_text = !line.is_empty() && !is_markup;
        match blocks.last_mut() {
            _ if line.starts_with("<!--") => {
                std::iter::once(line).chain(lines.by_ref()).find(|line| line.contains("-->"));
            }
            _ if line.starts_with("```") => {
                let code: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
                blocks.push(PageBlock::Code(code.join("\n")));
            }
            Some(PageBlock::Text(text)) if is_text && is_open && list_marker(line).is_empty() => {
                // The lines are joined first, because a link can span a line break.
                *text = plain(&format!("{text} {}", line.trim()));
            }
            Some(PageBlock::Table(_, rows)) if line.starts_with('|') && is_open => {
                // Skip the delimiter row below the header.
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
        is_open = is_text || line.starts_with('|');
    }
    blocks
}

/// Returns the list marker at the start of a line, such as `- ` or `12. `, or an empty string.
fn list_marker(line: &str) -> &str {
    let digits = line.bytes().take_while(u8::is_ascii_digit).count();
    let separator = if digits == 0 { "- " } else { ". " };
    if line[digits..].starts_with(separator) { &line[..digits + separator.len()] } else { "" }
}

/// Splits a table row into cells. `\|` is a literal pipe.
fn cells(row: &str) -> Vec<String> {
    const BAR: &str = "\u{0}";
    let row = row.replace("\\|", BAR);
    let cells = row.trim().trim_matches('|').split('|');
    cells.map(|cell| plain(cell.trim()).replace(BAR, "|")).collect()
}

/// Removes bold markers and link targets.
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
    /// Prints the block, preceded by a blank line.
    pub(super) fn print(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out)?;
        match self {
            PageBlock::Heading(_, text) => bold(width, "", text, out),
            PageBlock::Text(text) => {
                let (marker, text) = text.split_at(list_marker(text).len());
                write!(out, "{}", width.hanging(marker, text))
            }
            PageBlock::Code(text) => text.lines().try_for_each(|line| writeln!(out, "  {line}")),
            PageBlock::Table(header, rows) => {
                rows.iter().try_for_each(|cells| row(header, cells, width, out))
            }
        }
    }
}

/// Prints a table row as a bold term with its description indented below.
///
/// If the table has three columns, the middle cell is printed in parentheses after the term. If it
/// has more, each cell is printed on its own line with a label.
fn row(header: &[String], cells: &[String], width: Width, out: &mut dyn Write) -> io::Result<()> {
    let Some((name, others)) = cells.split_first() else { return Ok(()) };
    // Put each step on its own line. With the backticks removed, several steps on one line would
    // look like a single step.
    let is_step =
        header.first().is_some_and(|title| title == "step" || title.ends_with("condition"));
    let name = match is_step {
        true => name.replace("`, then `", "\n").replace("`, `", "\n"),
        false => name.clone(),
    };
    let name = name.replace('`', "");
    let mut others = header.iter().skip(1).zip(others).filter(|(_, cell)| !cell.is_empty());
    if header.len() > 3 {
        bold(width, "  ", &name, out)?;
        return others.try_for_each(|(title, cell)| {
            write!(out, "{}", width.hanging("      ", &format!("{title}: {cell}")))
        });
    }
    let meaning = others.next_back().map_or("", |(_, cell)| cell);
    let details: String =
        others.map(|(title, cell)| format!(" ({title}: {})", cell.replace('`', ""))).collect();
    format!("{name}{details}").lines().try_for_each(|line| bold(width, "  ", line, out))?;
    write!(out, "{}", width.hanging("      ", meaning))
}

fn bold(width: Width, indent: &str, text: &str, out: &mut dyn Write) -> io::Result<()> {
    let lines = width.minus(indent.len()).lines(text);
    lines.iter().try_for_each(|line| writeln!(out, "{indent}{BOLD}{line}{BOLD:#}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_parsed_into_blocks() {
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

    #[test]
    fn html_comments_are_skipped_outside_code() {
        let page = "a\n<!-- one -->\nb\n<!-- two\n# lines -->\n```\n<!-- c -->\n```\n";
        let text = |text: &str| PageBlock::Text(text.to_owned());
        assert_eq!(blocks(page), [text("a"), text("b"), PageBlock::Code("<!-- c -->".to_owned())]);
    }

    #[test]
    fn list_items_and_links_can_span_lines() {
        let page = "1. a [long\n   link](a.md)\n2. b\n";
        let expected = ["1. a long link", "2. b"].map(|text| PageBlock::Text(text.to_owned()));
        assert_eq!(blocks(page), expected);
    }
}
