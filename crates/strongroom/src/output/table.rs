//! Tables that fit the terminal. Their important columns come first, because a narrow terminal loses the last ones.

use unicode_width::UnicodeWidthStr;

use super::text::{GAP, Text, abbreviated, shortened, wrapped};

/// The cells that a column of labels or prose keeps until all extra columns are gone.
const COMFORTABLE: usize = 32;
/// The cells that such a column always keeps.
const NARROWEST: usize = 10;

/// The heading of a column, and what happens to the column in a terminal that is too narrow.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Column {
    /// Its cells stay whole.
    Fixed(&'static str),
    /// Its cells lose their middle.
    Label(&'static str),
    /// Its cells get several lines.
    Wrapped(&'static str),
    /// It's left out.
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
    is_trouble: bool,
    note: Option<String>,
}

impl Row {
    /// Creates a row with a cell for each column.
    pub(crate) fn from_cells(cells: impl IntoIterator<Item = String>) -> Self {
        let shown = |cell: String| if cell.is_empty() { "-".to_owned() } else { abbreviated(&cell) };
        Self { cells: cells.into_iter().map(shown).collect(), is_trouble: false, note: None }
    }

    /// Does the same as [`Self::from_cells`] for values of different types.
    pub(crate) fn new(cells: &[&dyn ToString]) -> Self {
        Self::from_cells(cells.iter().map(|cell| cell.to_string()))
    }

    /// Gives the row the colour of trouble. Its cells must say the same.
    pub(crate) fn highlighted(self, is_trouble: bool) -> Self {
        Self { is_trouble, ..self }
    }

    /// Adds a line below the row.
    pub(crate) fn with_note(self, note: Option<String>) -> Self {
        Self { note, ..self }
    }
}

impl Text {
    /// Adds a table, or the sentence `if_empty` if there are no rows.
    pub(crate) fn table_or(
        self,
        columns: &[Column],
        rows: impl IntoIterator<Item = Row>,
        if_empty: &str,
    ) -> Self {
        let mut rows = rows.into_iter().peekable();
        if rows.peek().is_none() { self.paragraph(if_empty) } else { self.table(columns, rows) }
    }

    /// Adds a table.
    pub(crate) fn table(mut self, columns: &[Column], rows: impl IntoIterator<Item = Row>) -> Self {
        let rows: Vec<Row> = rows.into_iter().collect();
        let mut layout: Vec<_> =
            columns.iter().enumerate().map(|(at, column)| Place::of(at, *column, &rows)).collect();
        let lost = self.screen.width.map(|room| fit(&mut layout, room)).unwrap_or_default();
        let cells = columns.iter().map(|column| column.heading().to_uppercase()).collect();
        for row in std::iter::once(Row { cells, is_trouble: false, note: None }).chain(rows) {
            self = self.row(&layout, &row);
        }
        match lost.is_empty() {
            true => self,
            false => self.paragraph(format!("A wider terminal also shows: {}.", lost.join(", "))),
        }
    }

    fn row(mut self, layout: &[Place], row: &Row) -> Self {
        let parts = |place: &Place| {
            let cell = &row.cells[place.at];
            match (self.screen.width, place.column) {
                // In a pipe, a long cell moves the rest of its own row.
                (None, _) => vec![cell.clone()],
                (_, Column::Wrapped(_)) => {
                    wrapped(cell, Some(place.width)).iter().map(|line| shortened(line, place.width)).collect()
                }
                _ => vec![shortened(cell, place.width)],
            }
        };
        let cells: Vec<Vec<String>> = layout.iter().map(parts).collect();
        for at in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            let mut line = String::new();
            for (cell, place) in cells.iter().zip(layout) {
                let part = cell.get(at).map_or("", String::as_str);
                line.extend([part, &" ".repeat(place.width.saturating_sub(part.width())), GAP]);
            }
            self.push(line.trim_end(), row.is_trouble);
        }
        match &row.note {
            Some(note) => self.indented_paragraph(GAP, note, row.is_trouble),
            None => self,
        }
    }
}

/// A column with its width in cells.
#[derive(Debug)]
struct Place {
    at: usize,
    column: Column,
    width: usize,
}

impl Place {
    /// Makes a column as wide as its cells, except for labels that are much longer than most.
    fn of(at: usize, column: Column, rows: &[Row]) -> Self {
        let mut widths: Vec<usize> = rows.iter().map(|row| row.cells[at].width()).collect();
        widths.sort_unstable();
        let mut width = widths.last().copied().unwrap_or(0);
        if matches!(column, Column::Label(_) | Column::Optional(_)) && !rows.is_empty() {
            let median = widths[(widths.len() - 1) / 2];
            // A UUID has 36 characters, and a SHA-1 in hexadecimal 42.
            let most = (2 * median).max(42);
            let usual = widths.iter().rfind(|width| **width <= most).copied().unwrap_or(0);
            width = width.min(usual.max(2 * NARROWEST));
        }
        Self { at, column, width: width.max(column.heading().len()) }
    }

    /// Returns the width after labels and prose have been limited to `most` cells.
    fn within(&self, most: usize) -> usize {
        match self.column {
            Column::Label(heading) | Column::Wrapped(heading) => self.width.min(most.max(heading.len())),
            Column::Fixed(_) | Column::Optional(_) => self.width,
        }
    }
}

/// Removes columns and narrows others until a line has at most `room` cells, or one column is left. Returns the headings of the
/// removed columns that weren't extra.
fn fit(layout: &mut Vec<Place>, room: usize) -> Vec<&'static str> {
    let fits = |layout: &[Place], most| {
        layout.iter().map(|place| place.within(most) + GAP.len()).sum::<usize>() <= room + GAP.len()
    };
    let is_extra = |place: &Place| matches!(place.column, Column::Optional(_));
    while let Some(last) = layout.iter().rposition(is_extra).filter(|_| !fits(layout, COMFORTABLE)) {
        layout.remove(last);
    }
    let mut lost = Vec::new();
    while layout.len() > 1 && !fits(layout, NARROWEST) {
        lost.splice(..0, layout.pop().map(|place| place.column.heading()));
    }
    let widest = layout.iter().map(|place| place.width).max().unwrap_or(0);
    let most = (NARROWEST..=widest).rfind(|most| fits(layout, *most)).unwrap_or(NARROWEST);
    layout.iter_mut().for_each(|place| place.width = place.within(most));
    lost
}

#[cfg(test)]
mod tests {
    use super::super::text::Screen;
    use super::Column::{Fixed, Label, Optional, Wrapped};
    use super::*;

    fn table(width: Option<usize>, columns: &[Column], rows: &[&[&str]]) -> String {
        let row = |cells: &&[&str]| Row::from_cells(cells.iter().map(|cell| (*cell).to_owned()));
        Text::on(Screen { width, has_colour: false }).table(columns, rows.iter().map(row)).lines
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
