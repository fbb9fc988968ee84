//! Renders the Markdown of the manual for a terminal.
//!
//! Only the syntax that the manual uses is supported: headings, paragraphs, flat lists, fenced code
//! and tables. HTML, emphasis and link targets are dropped.

use std::io::{self, Write};

use anstyle::Style;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use sim_runner::report::Width;

const BOLD: Style = Style::new().bold();

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PageBlock {
    /// The level and the text of a heading.
    Heading(usize, String),
    Paragraph(String),
    /// A list item. The marker is `- ` or a number such as `12. `.
    Item {
        marker: String,
        text: String,
    },
    /// A code block, which is printed without wrapping.
    Code(String),
    /// The header and the rows of a table.
    Table(Vec<String>, Vec<Vec<String>>),
}

/// Parses a Markdown page into blocks.
pub(super) fn blocks(markdown: &str) -> Vec<PageBlock> {
    let mut parser = Parser::new_ext(markdown, Options::ENABLE_TABLES);
    let mut blocks = Vec::new();

    while let Some(event) = parser.next() {
        let Event::Start(tag) = event else { continue };
        let end = tag.to_end();
        match tag {
            Tag::Heading { level, .. } => {
                blocks.push(PageBlock::Heading(level as usize, read_text(&mut parser, end)));
            }
            Tag::Paragraph => blocks.push(PageBlock::Paragraph(read_text(&mut parser, end))),
            Tag::CodeBlock(_) => blocks.push(PageBlock::Code(read_text(&mut parser, end))),
            Tag::List(first_number) => blocks.extend(read_list(&mut parser, first_number)),
            Tag::Table(_) => blocks.push(read_table(&mut parser)),
            _ => {}
        }
    }
    blocks
}

/// Reads the text up to the closing tag `end`. Inline code keeps its backticks.
fn read_text(parser: &mut Parser<'_>, end: TagEnd) -> String {
    let mut text = String::new();
    for event in parser {
        match event {
            Event::End(tag) if tag == end => break,
            Event::Text(part) => text.push_str(&part),
            Event::Code(code) => text.extend(["`", &code, "`"]),
            Event::SoftBreak | Event::HardBreak | Event::End(TagEnd::Paragraph) => text.push(' '),
            _ => {}
        }
    }
    text.trim_end().to_owned()
}

/// Reads the items of a list. `first_number` is `None` for a bulleted list.
fn read_list(parser: &mut Parser<'_>, first_number: Option<u64>) -> Vec<PageBlock> {
    let mut items = Vec::new();
    while let Some(Event::Start(Tag::Item)) = parser.next() {
        let marker = match first_number {
            Some(first) => format!("{}. ", first + items.len() as u64),
            None => "- ".to_owned(),
        };
        let text = read_text(parser, TagEnd::Item);
        items.push(PageBlock::Item { marker, text });
    }
    items
}

fn read_table(parser: &mut Parser<'_>) -> PageBlock {
    let mut header = Vec::new();
    let mut rows = Vec::new();
    loop {
        match parser.next() {
            Some(Event::Start(Tag::TableHead)) => header = read_cells(parser),
            Some(Event::Start(Tag::TableRow)) => rows.push(read_cells(parser)),
            _ => return PageBlock::Table(header, rows),
        }
    }
}

fn read_cells(parser: &mut Parser<'_>) -> Vec<String> {
    let mut cells = Vec::new();
    while let Some(Event::Start(Tag::TableCell)) = parser.next() {
        cells.push(read_text(parser, TagEnd::TableCell));
    }
    cells
}

impl PageBlock {
    /// Prints the block, preceded by a blank line.
    pub(super) fn print(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out)?;
        match self {
            PageBlock::Heading(_, text) => bold(width, "", text, out),
            PageBlock::Paragraph(text) => write!(out, "{}", width.wrap_paragraph(text)),
            PageBlock::Item { marker, text } => write!(out, "{}", width.wrap_hanging(marker, text)),
            PageBlock::Code(text) => text.lines().try_for_each(|line| writeln!(out, "  {line}")),
            PageBlock::Table(header, rows) => {
                if !is_list_of_definitions(header) {
                    let titles: Vec<&str> = header
                        .iter()
                        .map(String::as_str)
                        .filter(|title| !title.is_empty())
                        .collect();
                    write!(out, "{}", width.wrap_hanging("  Columns: ", &titles.join(" | ")))?;
                }
                rows.iter().try_for_each(|cells| print_row(header, cells, width, out))
            }
        }
    }
}

/// Returns true if a table's rows are clear without its header, as in `key | default | meaning`.
fn is_list_of_definitions(header: &[String]) -> bool {
    const DESCRIPTIONS: [&str; 8] = [
        "meaning",
        "effect",
        "holds when",
        "contents",
        "covers",
        "definition",
        "description",
        "value",
    ];

    let [term, .., description] = header else { return false };
    // A longer title, or one that names a variable or a field, adds information.
    let is_plain = !term.contains('`') && term.split(' ').count() <= 2;
    is_plain && DESCRIPTIONS.contains(&description.as_str())
}

/// Prints a table row as a bold term with its description indented below.
fn print_row(
    header: &[String],
    cells: &[String],
    width: Width,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut columns = header.iter().zip(cells);
    let Some((first_title, first_cell)) = columns.next() else { return Ok(()) };
    let mut term = row_term(first_title, first_cell);

    // In a wide table, each cell gets a line of its own and a label.
    if header.len() > 3 {
        bold(width, "  ", &term, out)?;
        for (title, cell) in columns.filter(|(_, cell)| !cell.is_empty()) {
            write!(out, "{}", width.wrap_hanging("      ", &format!("{title}: {cell}")))?;
        }
        return Ok(());
    }

    // Otherwise the last cell is the description, and a middle cell follows the term.
    let description = cells[1..].last().map_or("", String::as_str);
    if let [_, title, _] = header
        && !cells[1].is_empty()
    {
        let cell = &cells[1];
        term = format!("{term} ({title}: {})", cell.replace('`', ""));
    }

    for line in term.lines() {
        bold(width, "  ", line, out)?;
    }
    write!(out, "{}", width.wrap_hanging("      ", description))
}

/// Returns the first cell of a row without backticks.
fn row_term(column_title: &str, cell: &str) -> String {
    let mut term = cell.to_owned();

    // Without backticks, several steps on one line would look like a single step.
    if column_title == "step" || column_title.ends_with("condition") {
        term = term.replace("`, then `", "\n").replace("`, `", "\n");
    }
    term.replace('`', "")
}

fn bold(width: Width, indent: &str, text: &str, out: &mut dyn Write) -> io::Result<()> {
    let lines = width.minus(indent.len()).wrap_lines(text);
    lines.iter().try_for_each(|line| writeln!(out, "{indent}{BOLD}{line}{BOLD:#}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(marker: &str, text: &str) -> PageBlock {
        PageBlock::Item { marker: marker.to_owned(), text: text.to_owned() }
    }

    #[test]
    fn a_page_is_parsed_into_blocks() {
        let page = "# A [page](a.md)\n\nSome **bold**\ntext\n- a point\n\n| step | does |\n|---|---|\n\
                    | `a \\| b` | c |\n\n```sh\n# ls\n```\n";
        let texts = |texts: &[&str]| texts.iter().map(|&text| text.to_owned()).collect::<Vec<_>>();
        assert_eq!(
            blocks(page),
            [
                PageBlock::Heading(1, "A page".to_owned()),
                PageBlock::Paragraph("Some bold text".to_owned()),
                item("- ", "a point"),
                PageBlock::Table(texts(&["step", "does"]), vec![texts(&["`a | b`", "c"])]),
                PageBlock::Code("# ls".to_owned()),
            ]
        );
    }

    fn printed(markdown: &str) -> String {
        let mut text = Vec::new();
        blocks(markdown)[0].print(Width::default(), &mut text).unwrap();
        anstream::adapter::strip_str(&String::from_utf8(text).unwrap()).to_string()
    }

    #[test]
    fn a_header_is_printed_unless_the_table_defines_terms() {
        let table = |header: &str| printed(&format!("| {header} |\n|---|---|\n| a | b |\n"));
        assert_eq!(table("key | meaning"), "\n  a\n      b\n");
        for header in ["`INSTA_UPDATE` | meaning", "name | alias"] {
            assert_eq!(table(header), format!("\n  Columns: {header}\n  a\n      b\n"));
        }
    }

    #[test]
    fn a_middle_cell_keeps_its_title_if_the_last_cell_is_empty() {
        let text = printed("| key | default | meaning |\n|---|---|---|\n| a | b | |\n");
        assert!(text.contains("a (default: b)"), "{text}");
    }

    #[test]
    fn html_comments_are_skipped_outside_code() {
        let page = "a\n<!-- one -->\nb\n<!-- two\n# lines -->\n```\n<!-- c -->\n```\n";
        let text = |text: &str| PageBlock::Paragraph(text.to_owned());
        assert_eq!(blocks(page), [text("a"), text("b"), PageBlock::Code("<!-- c -->".to_owned())]);
    }

    #[test]
    fn list_items_and_links_can_span_lines() {
        let page = "1. a [long\n   link](a.md)\n2. b\n";
        assert_eq!(blocks(page), [item("1. ", "a long link"), item("2. ", "b")]);
    }

    #[test]
    fn markup_is_kept_only_inside_code() {
        let expected = PageBlock::Paragraph("new `**[a](b)`".to_owned());
        assert_eq!(blocks("*new* `**[a](b)`"), [expected]);
    }
}
