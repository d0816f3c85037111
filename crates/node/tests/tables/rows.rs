//! Writes the rows of a table in which many names have the same properties.

use std::fmt::Write as _;

/// A name for the first column, and the other cells of its row with bars between them.
pub(crate) struct Row {
    pub(crate) name: String,
    pub(crate) cells: String,
}

/// Returns one line for all names with the same cells, in the order of the first of them.
pub(crate) fn merged(rows: impl IntoIterator<Item = Row>) -> String {
    let mut distinct: Vec<Row> = Vec::new();
    for row in rows {
        match distinct.iter_mut().find(|earlier| earlier.cells == row.cells) {
            Some(earlier) => earlier.name += &format!(", {}", row.name),
            None => distinct.push(row),
        }
    }

    let mut lines = String::new();
    for Row { name, cells } in distinct {
        let _ = writeln!(lines, "| {name} | {cells} |");
    }
    lines
}

#[test]
fn only_names_with_the_same_cells_share_a_row() {
    let rows = [("a", "1 | 2"), ("b", "1 | 3"), ("c", "1 | 2")];
    let rows = rows.map(|(name, cells)| Row { name: name.into(), cells: cells.into() });

    assert_eq!(merged(rows), "| a, c | 1 | 2 |\n| b | 1 | 3 |\n");
}
