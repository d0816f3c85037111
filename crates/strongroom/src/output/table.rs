//! Lays out tables so that they fit the terminal.
//!
//! List the important columns of a table first: a narrow terminal drops columns from the right. Widths are
//! measured in terminal cells, of which most characters take one.

use unicode_width::UnicodeWidthStr;

use super::text::{Color, GAP, Text, abbreviated, shortened, wrapped};

/// Label and wrapped columns aren't narrowed below this width until all optional columns have been dropped.
const PREFERRED_MIN_WIDTH: usize = 32;
/// Label and wrapped columns are never narrowed below this width.
const MIN_WIDTH: usize = 10;
/// A label of up to this width never counts as an outlier. A UUID has 36 characters, and a SHA-1 digest in
/// hexadecimal with `0x` has 42.
const MAX_ORDINARY_LABEL_WIDTH: usize = 42;
/// A column that ignores its outliers still leaves them this width.
const MIN_OUTLIER_WIDTH: usize = 2 * MIN_WIDTH;

/// A column's heading, and how the column adapts to a terminal that is too narrow.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Column {
    /// The column keeps its full width.
    Fixed(&'static str),
    /// Long values are shortened in the middle.
    Label(&'static str),
    /// Long values are wrapped onto several lines.
    Wrapped(&'static str),
    /// The column is dropped first, and without a notice below the table.
    Optional(&'static str),
}

impl Column {
    const fn heading(self) -> &'static str {
        let (Self::Fixed(heading) | Self::Label(heading) | Self::Wrapped(heading) | Self::Optional(heading)) =
            self;
        heading
    }
}

/// A row of a table. An empty cell is shown as `-`.
#[derive(Debug)]
pub(crate) struct Row {
    cells: Vec<String>,
    color: Color,
    note: Option<String>,
}

impl Row {
    /// Creates a row from one string for each column.
    pub(crate) fn from_cells(cells: impl IntoIterator<Item = String>) -> Self {
        let cells =
            cells.into_iter().map(|cell| if cell.is_empty() { "-".to_owned() } else { abbreviated(&cell) });
        Self { cells: cells.collect(), color: Color::Default, note: None }
    }

    /// Creates a row from one value for each column. The values can have different types.
    pub(crate) fn new(cells: &[&dyn ToString]) -> Self {
        Self::from_cells(cells.iter().map(|cell| cell.to_string()))
    }

    /// Colors the row red if `has_problem` is true. Color isn't always available, so the cells must state the
    /// problem too.
    pub(crate) fn highlighted(self, has_problem: bool) -> Self {
        Self { color: if has_problem { Color::Red } else { Color::Default }, ..self }
    }

    /// Sets a note that is printed below the row.
    pub(crate) fn with_note(self, note: Option<String>) -> Self {
        Self { note, ..self }
    }

    fn header(columns: &[Column]) -> Self {
        let cells = columns.iter().map(|column| column.heading().to_uppercase()).collect();
        Self { cells, color: Color::Default, note: None }
    }
}

impl Text {
    /// Adds a table, or `empty_message` if there are no rows.
    pub(crate) fn table_or(
        self,
        columns: &[Column],
        rows: impl IntoIterator<Item = Row>,
        empty_message: &str,
    ) -> Self {
        let mut rows = rows.into_iter().peekable();
        if rows.peek().is_none() { self.paragraph(empty_message) } else { self.table(columns, rows) }
    }

    /// Adds a table. If columns that aren't optional had to be dropped, a line below the table names them.
    pub(crate) fn table(mut self, columns: &[Column], rows: impl IntoIterator<Item = Row>) -> Self {
        let rows: Vec<Row> = rows.into_iter().collect();
        let mut layout: Vec<_> = columns
            .iter()
            .enumerate()
            .map(|(index, column)| SizedColumn::new(index, *column, &rows))
            .collect();
        let dropped_headings = match self.screen.width {
            Some(line_width) => shrink_to_fit(&mut layout, line_width),
            None => Vec::new(),
        };

        self = self.row(&layout, &Row::header(columns));
        for row in &rows {
            self = self.row(&layout, row);
        }

        if dropped_headings.is_empty() {
            return self;
        }
        self.paragraph(format!("A wider terminal also shows: {}.", dropped_headings.join(", ")))
    }

    fn row(mut self, layout: &[SizedColumn], row: &Row) -> Self {
        let cells: Vec<Vec<String>> = layout.iter().map(|column| self.cell_lines(column, row)).collect();
        let height = cells.iter().map(Vec::len).max().unwrap_or(0);

        for line_index in 0..height {
            let mut line = String::new();
            for (cell, column) in cells.iter().zip(layout) {
                let content = cell.get(line_index).map_or("", String::as_str);
                let padding = " ".repeat(column.width.saturating_sub(content.width()));
                line.extend([content, &padding, GAP]);
            }
            self.push_line(line.trim_end(), row.color);
        }

        match &row.note {
            Some(note) => self.indented_paragraph(GAP, note, row.color),
            None => self,
        }
    }

    /// Returns the lines of one cell, fitted to the width of its column.
    fn cell_lines(&self, column: &SizedColumn, row: &Row) -> Vec<String> {
        let cell = &row.cells[column.index];
        // In a pipe, a long cell isn't shortened. It pushes the rest of its own row to the right instead.
        if self.screen.width.is_none() {
            return vec![cell.clone()];
        }

        match column.kind {
            Column::Wrapped(_) => {
                wrapped(cell, Some(column.width)).iter().map(|line| shortened(line, column.width)).collect()
            }
            _ => vec![shortened(cell, column.width)],
        }
    }
}

/// A column with the width that the layout gives it.
#[derive(Debug)]
struct SizedColumn {
    /// The position of the column's cell in each [`Row`].
    index: usize,
    kind: Column,
    width: usize,
}

impl SizedColumn {
    /// Sizes a column for its widest cell. Label and optional columns ignore outliers, which are much wider
    /// than the median, so that one long label doesn't widen every row.
    fn new(index: usize, kind: Column, rows: &[Row]) -> Self {
        let mut cell_widths: Vec<usize> = rows.iter().map(|row| row.cells[index].width()).collect();
        cell_widths.sort_unstable();
        let mut width = cell_widths.last().copied().unwrap_or(0);

        if matches!(kind, Column::Label(_) | Column::Optional(_)) && !rows.is_empty() {
            let median = cell_widths[(cell_widths.len() - 1) / 2];
            let outlier_threshold = (2 * median).max(MAX_ORDINARY_LABEL_WIDTH);
            let widest_ordinary = cell_widths.iter().rfind(|width| **width <= outlier_threshold);
            width = width.min(widest_ordinary.copied().unwrap_or(0).max(MIN_OUTLIER_WIDTH));
        }

        Self { index, kind, width: width.max(kind.heading().len()) }
    }

    /// Returns the column's width if label and wrapped columns are limited to `width_limit` cells.
    fn limited_width(&self, width_limit: usize) -> usize {
        match self.kind {
            Column::Label(heading) | Column::Wrapped(heading) => {
                self.width.min(width_limit.max(heading.len()))
            }
            Column::Fixed(_) | Column::Optional(_) => self.width,
        }
    }
}

/// Drops and narrows columns until a line fits into `line_width` cells, or only one column is left. Returns
/// the headings of the dropped columns that weren't optional.
fn shrink_to_fit(layout: &mut Vec<SizedColumn>, line_width: usize) -> Vec<&'static str> {
    // Optional columns are dropped first, starting from the right.
    while table_width(layout, PREFERRED_MIN_WIDTH) > line_width
        && let Some(last_optional) =
            layout.iter().rposition(|column| matches!(column.kind, Column::Optional(_)))
    {
        layout.remove(last_optional);
    }

    // Other columns are dropped only if the table doesn't fit even at the minimum width.
    let mut dropped_headings = Vec::new();
    while layout.len() > 1
        && table_width(layout, MIN_WIDTH) > line_width
        && let Some(last) = layout.pop()
    {
        dropped_headings.insert(0, last.kind.heading());
    }

    // The remaining columns are narrowed only as far as necessary.
    let widest = layout.iter().map(|column| column.width).max().unwrap_or(0);
    let width_limit =
        (MIN_WIDTH..=widest).rfind(|limit| table_width(layout, *limit) <= line_width).unwrap_or(MIN_WIDTH);
    for column in layout {
        column.width = column.limited_width(width_limit);
    }

    dropped_headings
}

/// Returns the width of a table's lines if label and wrapped columns are limited to `width_limit` cells.
fn table_width(layout: &[SizedColumn], width_limit: usize) -> usize {
    let content_width: usize = layout.iter().map(|column| column.limited_width(width_limit)).sum();
    content_width + layout.len().saturating_sub(1) * GAP.len()
}

#[cfg(test)]
mod tests {
    use super::super::text::Screen;
    use super::Column::{Fixed, Label, Optional, Wrapped};
    use super::*;

    fn table(width: Option<usize>, columns: &[Column], rows: &[&[&str]]) -> String {
        let row = |cells: &&[&str]| Row::from_cells(cells.iter().map(|cell| (*cell).to_owned()));
        Text::on(Screen { width, has_color: false }).table(columns, rows.iter().map(row)).lines
    }

    #[test]
    fn columns_line_up_by_the_cells_of_a_terminal() {
        let rows: [&[&str]; 3] = [&["鍵🔑", "x"], &["e\u{301}", ""], &["officer", "y"]];
        let expected = "NAME     IT\n鍵🔑     x\ne\u{301}        -\nofficer  y\n";
        assert_eq!(table(None, &[Label("name"), Fixed("it")], &rows), expected);
    }

    /// Users choose the labels of their keys, and officers see them.
    #[test]
    fn text_that_steers_hides_or_turns_around_is_escaped() {
        for (label, expected) in [
            ("a\u{1b}[2J\nb\u{9b}", "a\\u{1b}[2J\\nb\\u{9b}"),
            ("\u{202e}ltr.exe", "\\u{202e}ltr.exe"),
            ("pay\u{200b}ments\u{feff}", "pay\\u{200b}ments\\u{feff}"),
            ("\u{2066}a\u{2069}\u{e0041}", "\\u{2066}a\\u{2069}\\u{e0041}"),
            ("Schlüssel 鍵 مفتاح 🔑", "Schlüssel 鍵 مفتاح 🔑"),
        ] {
            assert_eq!(table(None, &[Label("label")], &[&[label]]), format!("LABEL\n{expected}\n"));
        }
    }

    #[test]
    fn a_long_label_has_an_end_and_widens_no_other_row() {
        let long = "x".repeat(100_000);
        for (width, longest) in [(None, 203), (Some(80), 20), (Some(300), 20)] {
            let text = table(width, &[Label("label"), Fixed("it")], &[&["a", "1"], &[&long, "2"]]);
            assert_eq!(text.lines().map(str::len).collect::<Vec<_>>(), [24, 23, longest + 3], "{text}");
        }
    }

    #[test]
    fn a_narrow_terminal_loses_extra_columns_first() {
        let columns = [Fixed("key"), Wrapped("faults"), Fixed("state"), Optional("id")];
        let within =
            |width| table(Some(width), &columns, &[&["0x05", "is slow and busy", "running", "0a0b"]]);
        assert_eq!(
            within(37),
            "KEY   FAULTS            STATE    ID\n0x05  is slow and busy  running  0a0b\n"
        );
        assert_eq!(within(36), "KEY   FAULTS            STATE\n0x05  is slow and busy  running\n");
        assert_eq!(within(25), "KEY   FAULTS      STATE\n0x05  is slow     running\n      and busy\n");
        assert_eq!(
            within(24),
            "KEY   FAULTS\n0x05  is slow and busy\nA wider terminal also\nshows: state.\n"
        );
        assert!(within(1).starts_with("KEY\n0x05\n"));
    }
}
