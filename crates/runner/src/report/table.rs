//! Aligns text in columns.

use textwrap::core::display_width;

/// The layout of a column. By default, two spaces separate it from the previous column.
#[derive(Debug, Clone, Copy)]
pub struct Column {
    width: usize,
    gap: usize,
    is_right_aligned: bool,
}

impl Column {
    /// Returns a left-aligned column with a minimum width.
    #[must_use]
    pub const fn left(width: usize) -> Column {
        Column { width, gap: 2, is_right_aligned: false }
    }

    /// Returns a right-aligned column with a minimum width.
    #[must_use]
    pub const fn right(width: usize) -> Column {
        Column { width, gap: 2, is_right_aligned: true }
    }

    /// Sets the number of spaces between this column and the previous one.
    #[must_use]
    pub const fn gap(self, gap: usize) -> Column {
        Column { gap, ..self }
    }
}

/// Formats a line for each row, widening the columns to fit their cells.
#[must_use]
pub fn table<C: AsRef<str>>(columns: &[Column], rows: &[impl AsRef<[C]>]) -> String {
    let mut columns = columns.to_vec();
    for cells in rows {
        for (column, cell) in columns.iter_mut().zip(cells.as_ref()) {
            column.width = column.width.max(display_width(cell.as_ref()));
        }
    }

    let mut text = String::new();
    for cells in rows {
        text += padded_row(&columns, cells.as_ref()).trim_end();
        text.push('\n');
    }
    text
}

/// Formats one row, including its trailing spaces. A cell that is too wide shifts the later ones.
#[must_use]
pub fn padded_row(columns: &[Column], cells: &[impl AsRef<str>]) -> String {
    debug_assert_eq!(columns.len(), cells.len());
    let mut line = String::new();
    for (index, (column, cell)) in columns.iter().zip(cells).enumerate() {
        if index > 0 {
            line += &" ".repeat(column.gap);
        }
        let cell = cell.as_ref();
        let padding = " ".repeat(column.width.saturating_sub(display_width(cell)));
        if column.is_right_aligned {
            line.extend([padding.as_str(), cell]);
        } else {
            line.extend([cell, padding.as_str()]);
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_fit_the_display_width_of_their_cells() {
        let columns = [Column::left(0), Column::right(3).gap(1), Column::left(0)];
        let text = table(&columns, &[["노드", "1", "x"], ["a", "22", ""]]);
        assert_eq!(text, "노드   1  x\na     22\n");
    }
}
