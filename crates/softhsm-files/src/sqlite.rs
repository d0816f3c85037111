//! Reads tables of an SQLite database in memory, from its documented format (<https://www.sqlite.org/fileformat2.html>). SoftHSM's
//! tables have few columns and no indexes, so this takes less than a library in C, which every build would compile.

use strongroom_model::Blob;

/// What every database begins with.
const MAGIC: &[u8] = b"SQLite format 3\0";
/// The length of the header, which the first page has before its own content.
const HEADER: usize = 100;
/// SQLite's own default limit. A column can take one byte of the file, and many more of memory.
const MAX_COLUMNS: usize = 2000;
/// The types of pages.
const INTERIOR: u8 = 0x05;
const LEAF: u8 = 0x0d;

/// A database.
pub(crate) struct Database<'a> {
    bytes: &'a [u8],
    page_size: usize,
    /// The bytes of a page that have content.
    usable: usize,
}

/// A row of a table.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Row {
    /// The row's number, which is also the value of its primary key.
    pub(crate) id: i64,
    pub(crate) columns: Vec<Column>,
}

/// The value of a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Column {
    Null,
    Integer(i64),
    /// A text or bytes.
    Bytes(Blob),
    /// A floating-point number, which SoftHSM doesn't use.
    Real,
}

impl<'a> Database<'a> {
    /// Checks the header of a database.
    pub(crate) fn open(bytes: &'a [u8]) -> Result<Self, String> {
        if !bytes.starts_with(MAGIC) || bytes.len() < HEADER {
            return Err("it isn't an SQLite database".to_owned());
        }
        let page_size = match usize::from(u16::from_be_bytes([bytes[16], bytes[17]])) {
            // 65536 doesn't fit into two bytes.
            1 => 65536,
            size => size,
        };
        let usable = page_size.saturating_sub(usize::from(bytes[20]));
        let pages = u32::from_be_bytes([bytes[28], bytes[29], bytes[30], bytes[31]]);
        if !page_size.is_power_of_two() || usable < 480 {
            return Err(format!("it has pages of {page_size} bytes"));
        }
        if !bytes.len().is_multiple_of(page_size) || (bytes.len() / page_size) < pages as usize {
            return Err(format!(
                "it should have {pages} pages of {page_size} bytes, and has {} bytes",
                bytes.len()
            ));
        }
        Ok(Self { bytes, page_size, usable })
    }

    /// Returns all rows of a table, in the order of their numbers.
    pub(crate) fn table(&self, name: &str) -> Result<Vec<Row>, String> {
        // Each row of the schema has a type, a name, the table's name, and the number of the table's first page.
        let is_wanted = |row: &Row| match &row.columns[..] {
            [Column::Bytes(kind), Column::Bytes(of), ..] => **kind == *b"table" && **of == *name.as_bytes(),
            _ => false,
        };
        let schema = self.rows(1)?;
        match schema.iter().find(|row| is_wanted(row)).and_then(|row| row.columns.get(3)) {
            Some(Column::Integer(root)) => self.rows(u32::try_from(*root).unwrap_or(0)),
            _ => Err(format!("it has no table {name}")),
        }
    }

    /// Returns the rows in a tree of pages.
    fn rows(&self, root: u32) -> Result<Vec<Row>, String> {
        let mut rows = Vec::new();
        let mut waiting = vec![root];
        // Each page is in one place of one tree.
        let mut left = self.bytes.len() / self.page_size;
        // Each byte belongs to one row, so that a small file can't take much memory.
        let mut unread = self.bytes.len();
        while let Some(number) = waiting.pop() {
            left = left.checked_sub(1).ok_or("its pages form a cycle")?;
            let page = self.page(number)?;
            let start = if number == 1 { HEADER } else { 0 };
            let cells = usize::from(page.short(start + 3)?);
            match page.byte(start)? {
                INTERIOR => {
                    let children = (0..cells).map(|cell| {
                        let at = page.short(start + 12 + 2 * cell)?;
                        page.long(usize::from(at))
                    });
                    let last = page.long(start + 8);
                    let mut children = children.chain([last]).collect::<Result<Vec<u32>, String>>()?;
                    children.reverse();
                    waiting.extend(children);
                    if waiting.len() > left {
                        return Err("its pages form a cycle".to_owned());
                    }
                }
                LEAF => {
                    for cell in 0..cells {
                        let at = page.short(start + 8 + 2 * cell)?;
                        rows.push(self.row(&page, usize::from(at), &mut unread)?);
                    }
                }
                kind => return Err(format!("page {number} has the type {kind}, which no table has")),
            }
        }
        Ok(rows)
    }

    /// Reads a row that begins at this place of a page, and subtracts its bytes from those that are `unread`.
    fn row(&self, page: &Page<'_>, start: usize, unread: &mut usize) -> Result<Row, String> {
        let (len, at) = page.varint(start)?;
        let (id, at) = page.varint(at)?;
        let len = usize::try_from(len).ok().filter(|len| *len <= self.bytes.len()).ok_or(TOO_LONG)?;
        *unread = unread.checked_sub(len + (at - start)).ok_or("its rows are longer than the file")?;
        let here = self.kept_on_page(len);
        let mut content = Blob::from(page.bytes(at, here)?);
        if here < len {
            let mut next = page.long(at + here)?;
            while content.len() < len {
                // The length limits the number of pages.
                let page = self.page(next)?;
                content.extend(page.bytes(4, (len - content.len()).min(self.usable - 4))?);
                next = page.long(0)?;
            }
        }
        Ok(Row { id: id.cast_signed(), columns: columns(&Page(&content))? })
    }

    /// Returns how many bytes of a row are on its page. Other pages have the rest.
    const fn kept_on_page(&self, len: usize) -> usize {
        let most = self.usable - 35;
        if len <= most {
            return len;
        }
        let least = (self.usable - 12) * 32 / 255 - 23;
        let fitting = least + (len - least) % (self.usable - 4);
        if fitting <= most { fitting } else { least }
    }

    fn page(&self, number: u32) -> Result<Page<'a>, String> {
        let start = (number as usize).checked_sub(1).and_then(|before| before.checked_mul(self.page_size));
        let page = start.and_then(|start| self.bytes.get(start..start.checked_add(self.usable)?));
        page.map(Page).ok_or_else(|| format!("it has no page {number}"))
    }
}

const TOO_LONG: &str = "a row is longer than the file";

/// The content of a page, or of a row.
struct Page<'a>(&'a [u8]);

impl<'a> Page<'a> {
    fn bytes(&self, at: usize, len: usize) -> Result<&'a [u8], String> {
        let end = at.checked_add(len);
        end.and_then(|end| self.0.get(at..end)).ok_or_else(|| "a page has a wrong position".to_owned())
    }

    fn byte(&self, at: usize) -> Result<u8, String> {
        self.bytes(at, 1).map(|bytes| bytes[0])
    }

    fn short(&self, at: usize) -> Result<u16, String> {
        self.bytes(at, 2).map(|bytes| u16::from_be_bytes([bytes[0], bytes[1]]))
    }

    fn long(&self, at: usize) -> Result<u32, String> {
        self.bytes(at, 4).map(|bytes| u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
    }

    /// Reads a number of variable length. Returns it with the place after it.
    fn varint(&self, at: usize) -> Result<(u64, usize), String> {
        let mut number = 0;
        for place in at..at + 8 {
            let byte = self.byte(place)?;
            number = number << 7 | u64::from(byte & 0x7f);
            if byte < 0x80 {
                return Ok((number, place + 1));
            }
        }
        // All bits of the ninth byte count.
        Ok((number << 8 | u64::from(self.byte(at + 8)?), at + 9))
    }
}

/// Splits the content of a row: the length of its header, the type of each column, and their values.
fn columns(row: &Page<'_>) -> Result<Vec<Column>, String> {
    let (header, mut at) = row.varint(0)?;
    let header = usize::try_from(header).map_err(|_| TOO_LONG)?;
    let mut value_at = header;
    let mut columns = Vec::new();
    while at < header {
        if columns.len() == MAX_COLUMNS {
            return Err(format!("a row has more than {MAX_COLUMNS} columns"));
        }
        let (kind, next) = row.varint(at)?;
        at = next;
        let len = match kind {
            0 | 8 | 9 => 0,
            1..=4 => kind as usize,
            5 => 6,
            6 | 7 => 8,
            10 | 11 => return Err(format!("a column has the unknown type {kind}")),
            _ => usize::try_from((kind - 12) / 2).map_err(|_| TOO_LONG)?,
        };
        let value = row.bytes(value_at, len)?;
        value_at += len;
        columns.push(match kind {
            0 => Column::Null,
            1..=6 => Column::Integer(integer(value)),
            7 => Column::Real,
            8 | 9 => Column::Integer(i64::from(kind == 9)),
            _ => Column::Bytes(Blob::from(value)),
        });
    }
    Ok(columns)
}

/// Reads a number of up to 8 bytes, with the sign in the first bit.
fn integer(bytes: &[u8]) -> i64 {
    let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { -1 } else { 0 };
    bytes.iter().fold(sign, |number, byte| number << 8 | i64::from(*byte))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use super::*;

    /// Creates a database by the program `sqlite3`.
    fn create(folder: &Path, commands: &str) -> Vec<u8> {
        let file = folder.join("db");
        let created = Command::new("sqlite3").arg("-batch").arg(&file).arg(commands).output();
        let created = created.expect("this test needs the Debian package sqlite3");
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
        std::fs::read(&file).unwrap()
    }

    #[test]
    #[cfg_attr(not(feature = "external-tools"), ignore = "needs sqlite3")]
    fn values_of_every_type_and_length_are_read() {
        let folder = tempfile::tempdir().unwrap();
        for page_size in [512, 4096, 65536] {
            let numbers =
                [0, 1, -1, 127, 128, -129, 40_000, 1 << 30, -(1 << 40), 1 << 50, i64::MIN, i64::MAX];
            let rows = numbers.map(|number| format!("({number}, null, zeroblob(0), 'text', 0.5)")).join(", ");
            let commands = format!(
                "pragma page_size = {page_size}; drop table if exists t; vacuum; \
                 create table t (a integer, b blob, c blob, d text, e real, id integer primary key autoincrement); \
                 insert into t (a, b, c, d, e) values {rows};"
            );
            let bytes = create(folder.path(), &commands);
            let expected: Vec<Row> = (1..)
                .zip(numbers)
                .map(|(id, number)| {
                    let bytes = |text: &[u8]| Column::Bytes(Blob::from(text));
                    let columns = vec![
                        Column::Integer(number),
                        Column::Null,
                        bytes(b""),
                        bytes(b"text"),
                        Column::Real,
                        Column::Null,
                    ];
                    Row { id, columns }
                })
                .collect();
            assert_eq!(Database::open(&bytes).unwrap().table("t").unwrap(), expected, "{page_size}");
        }
    }

    /// Rows of all lengths around those where a part goes to another page, in a table with several levels of pages.
    #[test]
    #[cfg_attr(not(feature = "external-tools"), ignore = "needs sqlite3")]
    fn rows_that_continue_on_other_pages_are_whole() {
        let folder = tempfile::tempdir().unwrap();
        let bytes = create(
            folder.path(),
            "pragma page_size = 512; create table t (a blob); \
             with recursive n(i) as (select 0 union all select i + 1 from n where i < 3000) \
             insert into t select cast(substr(hex(zeroblob(1500)), 1, i) || 'end' as blob) from n;",
        );
        let rows = Database::open(&bytes).unwrap().table("t").unwrap();
        assert_eq!(rows.len(), 3001);
        for (len, row) in rows.iter().enumerate() {
            let expected = format!("{}end", "0".repeat(len));
            assert_eq!(row.columns, [Column::Bytes(Blob::from(expected.as_bytes()))], "{len}");
        }
    }

    #[test]
    #[cfg_attr(not(feature = "external-tools"), ignore = "needs sqlite3")]
    fn row_that_is_listed_many_times_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let commands = "pragma page_size = 4096; create table t (a); insert into t values (zeroblob(41000));";
        let mut bytes = create(folder.path(), commands);
        // The table's page has its number of cells at offset 3, and their places from offset 8 on.
        let page = &mut bytes[4096..];
        page[4] = 100;
        let place = [page[8], page[9]];
        page[8..208].copy_from_slice(&place.repeat(100));
        let error = Database::open(&bytes).unwrap().table("t").unwrap_err();
        assert_eq!(error, "its rows are longer than the file");
    }

    #[test]
    #[cfg_attr(not(feature = "external-tools"), ignore = "needs sqlite3")]
    fn a_damaged_database_gives_an_error_or_other_rows_but_no_panic() {
        let folder = tempfile::tempdir().unwrap();
        let whole = create(
            folder.path(),
            "pragma page_size = 512; create table t (a blob); \
             with recursive n(i) as (select 0 union all select i + 1 from n where i < 12) \
             insert into t select zeroblob(60 * i) from n;",
        );
        for at in 0..whole.len() {
            for value in [0, 1, 0x7f, 0xff, whole[at] ^ 1] {
                let mut damaged = whole.clone();
                damaged[at] = value;
                let _ = Database::open(&damaged).and_then(|database| database.table("t"));
            }
        }
        for len in (0..whole.len()).step_by(97) {
            assert!(Database::open(&whole[..len]).is_err(), "{len}");
        }
        assert!(Database::open(&whole).unwrap().table("u").unwrap_err().contains("no table u"));
    }
}
