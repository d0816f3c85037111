//! A minimal reader for the tables of an SQLite database that has been loaded into memory.
//!
//! SoftHSM's tables have few columns and no indexes, so parsing the file directly costs less than compiling
//! SQLite's C library in every build.
//!
//! A database is an array of pages, and each table is a b-tree of pages. Interior pages point to child pages,
//! and each *cell* of a leaf page holds one row. The row's *payload* is a *record* of column values, and
//! continues on a chain of overflow pages if it's long. Terms, offsets and formulas are those of the file
//! format's specification: <https://www.sqlite.org/fileformat2.html>.

use strongroom_model::Blob;

/// The first bytes of every database.
const MAGIC: &[u8] = b"SQLite format 3\0";
/// The length of the database header, which precedes the b-tree header on page 1.
const DATABASE_HEADER_LEN: usize = 100;
/// The smallest usable size of a page that the format allows, in bytes.
const MIN_USABLE_SIZE: usize = 480;
/// The maximum number of columns in a row, which is SQLite's default limit. Without a limit, a small file
/// could use a lot of memory, because a column can take just one byte in the file.
const MAX_COLUMNS: usize = 2000;
/// The root page of the schema table, which lists all other tables.
const SCHEMA_PAGE: u32 = 1;
/// The index of the schema table's column that has the number of a table's root page.
const ROOT_PAGE_COLUMN: usize = 3;

// The offsets of the fields in the database header.
const PAGE_SIZE_OFFSET: usize = 16;
const RESERVED_SIZE_OFFSET: usize = 20;
const PAGE_COUNT_OFFSET: usize = 28;

// The layout of a b-tree page's header, which is followed by the 2-byte offset of each cell.
const CELL_COUNT_OFFSET: usize = 3;
const RIGHTMOST_CHILD_OFFSET: usize = 8;
const LEAF_HEADER_LEN: usize = 8;
const INTERIOR_HEADER_LEN: usize = 12;

/// The length of an overflow page's header, which is the number of the next page.
const OVERFLOW_HEADER_LEN: usize = 4;

// The two page types of a table's b-tree.
const INTERIOR_PAGE: u8 = 0x05;
const LEAF_PAGE: u8 = 0x0d;

/// The content of a database file whose header has been validated.
pub(crate) struct Database<'a> {
    bytes: &'a [u8],
    page_size: usize,
    /// The page size minus the bytes that are reserved at the end of each page.
    usable_size: usize,
}

/// A row of a table.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Row {
    /// The rowid, which is also the value of the table's integer primary key.
    pub(crate) id: i64,
    pub(crate) columns: Vec<Column>,
}

/// The value of a column in a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Column {
    Null,
    Integer(i64),
    /// A `TEXT` or `BLOB` value.
    Bytes(Blob),
    /// A floating-point number. SoftHSM stores none, so the value isn't decoded.
    Real,
}

/// The way in which an SQLite database is corrupt. The message is a clause that follows the file's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the message of each variant describes it")]
pub enum SqliteError {
    #[error("it isn't an SQLite database")]
    NotADatabase,
    /// Holds the page size in bytes.
    #[error("it has pages of {0} bytes")]
    InvalidPageSize(usize),
    #[error("it should have {page_count} pages of {page_size} bytes, and has {file_size} bytes")]
    WrongFileSize { page_count: u32, page_size: usize, file_size: usize },
    #[error("it has no table {0}")]
    MissingTable(&'static str),

    /// Holds the page's number.
    #[error("it has no page {0}")]
    MissingPage(u32),
    #[error("its pages form a cycle")]
    PageCycle,
    #[error("page {number} has the type {page_type}, which no table has")]
    UnknownPageType { number: u32, page_type: u8 },
    #[error("a page has a wrong position")]
    OutOfBounds,

    #[error("a row is longer than the file")]
    RowTooLong,
    #[error("its rows are longer than the file")]
    RowsExceedFile,
    #[error("a row has more than {MAX_COLUMNS} columns")]
    TooManyColumns,
    /// Holds the column's serial type, the number with which SQLite encodes a value's type and length.
    #[error("a column has the unknown type {0}")]
    UnknownSerialType(u64),
}

impl<'a> Database<'a> {
    /// Validates the header of a database file.
    pub(crate) fn open(bytes: &'a [u8]) -> Result<Self, SqliteError> {
        if !bytes.starts_with(MAGIC) || bytes.len() < DATABASE_HEADER_LEN {
            return Err(SqliteError::NotADatabase);
        }
        let header = Reader(bytes);

        let page_size = match header.u16_at(PAGE_SIZE_OFFSET)? {
            // A page size of 65536 doesn't fit into two bytes, and is stored as 1.
            1 => 65536,
            size => usize::from(size),
        };
        let reserved_size = usize::from(header.u8_at(RESERVED_SIZE_OFFSET)?);
        let usable_size = page_size.saturating_sub(reserved_size);
        if !page_size.is_power_of_two() || usable_size < MIN_USABLE_SIZE {
            return Err(SqliteError::InvalidPageSize(page_size));
        }

        let page_count = header.u32_at(PAGE_COUNT_OFFSET)?;
        let file_size = bytes.len();
        if !file_size.is_multiple_of(page_size) || file_size / page_size < page_count as usize {
            return Err(SqliteError::WrongFileSize { page_count, page_size, file_size });
        }

        Ok(Self { bytes, page_size, usable_size })
    }

    /// Returns all rows of a table, sorted by rowid.
    pub(crate) fn table(&self, name: &'static str) -> Result<Vec<Row>, SqliteError> {
        let schema = self.read_tree(SCHEMA_PAGE)?;
        let definition = schema.iter().find(|row| defines_table(row, name));

        match definition.and_then(|row| row.columns.get(ROOT_PAGE_COLUMN)) {
            // An out-of-range number becomes page 0, which doesn't exist, so `read_tree` reports it.
            Some(Column::Integer(root_page)) => self.read_tree(u32::try_from(*root_page).unwrap_or(0)),
            _ => Err(SqliteError::MissingTable(name)),
        }
    }

    /// Traverses the b-tree of a table from left to right, and returns the rows in its leaves.
    fn read_tree(&self, root_page: u32) -> Result<Vec<Row>, SqliteError> {
        let mut rows = Vec::new();
        let mut stack = vec![root_page];

        // In a valid file, no page is referenced twice and no byte belongs to two rows. These budgets keep a
        // small corrupt file from causing an endless loop or using a lot of memory.
        let mut pages_left = self.bytes.len() / self.page_size;
        let mut bytes_left = self.bytes.len();

        while let Some(number) = stack.pop() {
            pages_left = pages_left.checked_sub(1).ok_or(SqliteError::PageCycle)?;
            let page = self.page(number)?;
            let header_offset = if number == 1 { DATABASE_HEADER_LEN } else { 0 };
            let cell_count = usize::from(page.u16_at(header_offset + CELL_COUNT_OFFSET)?);

            match page.u8_at(header_offset)? {
                INTERIOR_PAGE => {
                    // Push the children in reverse, so that the leftmost child is visited first.
                    stack.extend(child_pages(&page, header_offset, cell_count)?.into_iter().rev());
                    if stack.len() > pages_left {
                        return Err(SqliteError::PageCycle);
                    }
                }
                LEAF_PAGE => {
                    for index in 0..cell_count {
                        let cell_offset =
                            usize::from(page.u16_at(header_offset + LEAF_HEADER_LEN + 2 * index)?);
                        rows.push(self.read_row(&page, cell_offset, &mut bytes_left)?);
                    }
                }
                page_type => return Err(SqliteError::UnknownPageType { number, page_type }),
            }
        }
        Ok(rows)
    }

    /// Reads the row in a cell of a leaf page, and subtracts the row's size from the budget `bytes_left`.
    fn read_row(
        &self,
        page: &Reader<'_>,
        cell_offset: usize,
        bytes_left: &mut usize,
    ) -> Result<Row, SqliteError> {
        let (payload_len, rowid_offset) = page.varint_at(cell_offset)?;
        let (rowid, payload_offset) = page.varint_at(rowid_offset)?;

        let payload_len = usize::try_from(payload_len).map_err(|_| SqliteError::RowTooLong)?;
        if payload_len > self.bytes.len() {
            return Err(SqliteError::RowTooLong);
        }
        let row_size = (payload_offset - cell_offset) + payload_len;
        *bytes_left = bytes_left.checked_sub(row_size).ok_or(SqliteError::RowsExceedFile)?;

        let payload = self.read_payload(page, payload_offset, payload_len)?;
        Ok(Row { id: rowid.cast_signed(), columns: decode_record(&Reader(&payload))? })
    }

    /// Reads the `len` bytes of a cell's payload, including the part that is stored on overflow pages.
    fn read_payload(&self, page: &Reader<'_>, offset: usize, len: usize) -> Result<Blob, SqliteError> {
        let local_len = self.local_payload_len(len);
        let mut payload = Blob::from(page.bytes_at(offset, local_len)?);
        if local_len == len {
            return Ok(payload);
        }

        // The number of the first overflow page follows the local part. Every page adds to the payload, so
        // the loop ends even if the pages form a cycle.
        let mut next_page = page.u32_at(offset + local_len)?;
        while payload.len() < len {
            let overflow_page = self.page(next_page)?;
            let chunk_len = (len - payload.len()).min(self.usable_size - OVERFLOW_HEADER_LEN);
            payload.extend(overflow_page.bytes_at(OVERFLOW_HEADER_LEN, chunk_len)?);
            next_page = overflow_page.u32_at(0)?;
        }
        Ok(payload)
    }

    /// Returns how many bytes of a payload are stored on the leaf page itself rather than on overflow pages.
    ///
    /// The formula and its constants are from the section "B-tree Pages" of SQLite's file format.
    const fn local_payload_len(&self, payload_len: usize) -> usize {
        let max_local = self.usable_size - 35;
        if payload_len <= max_local {
            return payload_len;
        }

        let min_local = (self.usable_size - 12) * 32 / 255 - 23;
        let local = min_local + (payload_len - min_local) % (self.usable_size - 4);
        if local <= max_local { local } else { min_local }
    }

    /// Returns the usable part of a page. Page numbers start at 1.
    fn page(&self, number: u32) -> Result<Reader<'a>, SqliteError> {
        let index = (number as usize).checked_sub(1);
        let page = index.and_then(|index| self.bytes.chunks_exact(self.page_size).nth(index));
        page.map(|page| Reader(&page[..self.usable_size])).ok_or(SqliteError::MissingPage(number))
    }
}

/// Bounds-checked access to the big-endian fields of a header, a page or a record.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn bytes_at(&self, offset: usize, len: usize) -> Result<&'a [u8], SqliteError> {
        let end = offset.checked_add(len);
        end.and_then(|end| self.0.get(offset..end)).ok_or(SqliteError::OutOfBounds)
    }

    fn u8_at(&self, offset: usize) -> Result<u8, SqliteError> {
        self.bytes_at(offset, 1).map(|bytes| bytes[0])
    }

    fn u16_at(&self, offset: usize) -> Result<u16, SqliteError> {
        self.bytes_at(offset, 2).map(|bytes| u16::from_be_bytes([bytes[0], bytes[1]]))
    }

    fn u32_at(&self, offset: usize) -> Result<u32, SqliteError> {
        self.bytes_at(offset, 4).map(|bytes| u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
    }

    /// Reads a variable-length integer of 1 to 9 bytes. Returns the integer and the offset of the next field.
    fn varint_at(&self, offset: usize) -> Result<(u64, usize), SqliteError> {
        let mut value = 0;
        for position in offset..offset + 8 {
            let byte = self.u8_at(position)?;
            value = value << 7 | u64::from(byte & 0x7f);
            if byte < 0x80 {
                return Ok((value, position + 1));
            }
        }

        // The ninth byte has no continuation bit, and contributes all 8 of its bits.
        Ok((value << 8 | u64::from(self.u8_at(offset + 8)?), offset + 9))
    }
}

/// Returns whether a row of the schema table defines the table `table_name`. Such a row starts with the type
/// `table` and the name.
fn defines_table(row: &Row, table_name: &str) -> bool {
    let [Column::Bytes(kind), Column::Bytes(name), ..] = &row.columns[..] else { return false };
    **kind == *b"table" && **name == *table_name.as_bytes()
}

/// Returns the page numbers of an interior page's children, from left to right.
fn child_pages(page: &Reader<'_>, header_offset: usize, cell_count: usize) -> Result<Vec<u32>, SqliteError> {
    // Each cell starts with a child's page number.
    let mut children = Vec::new();
    for index in 0..cell_count {
        let cell_offset = usize::from(page.u16_at(header_offset + INTERIOR_HEADER_LEN + 2 * index)?);
        children.push(page.u32_at(cell_offset)?);
    }

    // The rightmost child has no cell: its page number is in the header.
    children.push(page.u32_at(header_offset + RIGHTMOST_CHILD_OFFSET)?);
    Ok(children)
}

/// Decodes a record. It consists of the length of its header, the *serial type* of each column (a number that
/// encodes the value's type and length), and then the value of each column.
fn decode_record(record: &Reader<'_>) -> Result<Vec<Column>, SqliteError> {
    let (header_len, mut type_offset) = record.varint_at(0)?;
    let header_len = usize::try_from(header_len).map_err(|_| SqliteError::RowTooLong)?;
    let mut value_offset = header_len;

    let mut columns = Vec::new();
    while type_offset < header_len {
        if columns.len() == MAX_COLUMNS {
            return Err(SqliteError::TooManyColumns);
        }

        let (serial_type, next_type_offset) = record.varint_at(type_offset)?;
        let value = record.bytes_at(value_offset, value_len(serial_type)?)?;
        columns.push(decode_column(serial_type, value));

        type_offset = next_type_offset;
        value_offset += value.len();
    }
    Ok(columns)
}

/// Returns how many bytes a value of a serial type takes. The numbers here and in [`decode_column`] are from
/// the table in the section "Record Format" of SQLite's file format.
fn value_len(serial_type: u64) -> Result<usize, SqliteError> {
    match serial_type {
        0 | 8 | 9 => Ok(0),
        1..=4 => Ok(serial_type as usize),
        5 => Ok(6),
        6 | 7 => Ok(8),
        10 | 11 => Err(SqliteError::UnknownSerialType(serial_type)),
        _ => usize::try_from((serial_type - 12) / 2).map_err(|_| SqliteError::RowTooLong),
    }
}

fn decode_column(serial_type: u64, value: &[u8]) -> Column {
    match serial_type {
        0 => Column::Null,
        1..=6 => Column::Integer(decode_integer(value)),
        7 => Column::Real,
        8 => Column::Integer(0),
        9 => Column::Integer(1),
        _ => Column::Bytes(Blob::from(value)),
    }
}

/// Decodes a big-endian two's complement integer of up to 8 bytes.
fn decode_integer(bytes: &[u8]) -> i64 {
    let sign_extension = if bytes.first().is_some_and(|first| *first >= 0x80) { -1 } else { 0 };
    bytes.iter().fold(sign_extension, |value, byte| value << 8 | i64::from(*byte))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use super::*;

    /// Runs `commands` in the `sqlite3` program, and returns the content of the resulting database.
    fn create(directory: &Path, commands: &str) -> Vec<u8> {
        let file = directory.join("db");
        let created = Command::new("sqlite3").arg("-batch").arg(&file).arg(commands).output();
        let created = created.expect("this test needs the Debian package sqlite3");
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
        std::fs::read(&file).unwrap()
    }

    #[test]
    #[cfg_attr(not(feature = "external-tools"), ignore = "needs sqlite3")]
    fn values_of_every_type_and_length_are_read() {
        let directory = tempfile::tempdir().unwrap();
        for page_size in [512, 4096, 65536] {
            let numbers =
                [0, 1, -1, 127, 128, -129, 40_000, 1 << 30, -(1 << 40), 1 << 50, i64::MIN, i64::MAX];
            let rows = numbers.map(|number| format!("({number}, null, zeroblob(0), 'text', 0.5)")).join(", ");
            let commands = format!(
                "pragma page_size = {page_size}; drop table if exists t; vacuum; \
                 create table t (a integer, b blob, c blob, d text, e real, id integer primary key autoincrement); \
                 insert into t (a, b, c, d, e) values {rows};"
            );
            let bytes = create(directory.path(), &commands);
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

    /// Covers every row length around the thresholds for overflow pages, in a b-tree with several levels.
    #[test]
    #[cfg_attr(not(feature = "external-tools"), ignore = "needs sqlite3")]
    fn rows_that_continue_on_other_pages_are_whole() {
        let directory = tempfile::tempdir().unwrap();
        let bytes = create(
            directory.path(),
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
        let directory = tempfile::tempdir().unwrap();
        let commands = "pragma page_size = 4096; create table t (a); insert into t values (zeroblob(41000));";
        let mut bytes = create(directory.path(), commands);
        // The table's root page has the cell count at offset 3, and the offsets of the cells from offset 8.
        let page = &mut bytes[4096..];
        page[4] = 100;
        let place = [page[8], page[9]];
        page[8..208].copy_from_slice(&place.repeat(100));
        let error = Database::open(&bytes).unwrap().table("t").unwrap_err();
        assert_eq!(error.to_string(), "its rows are longer than the file");
    }

    #[test]
    #[cfg_attr(not(feature = "external-tools"), ignore = "needs sqlite3")]
    fn a_damaged_database_gives_an_error_or_other_rows_but_no_panic() {
        let directory = tempfile::tempdir().unwrap();
        let whole = create(
            directory.path(),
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
        assert!(Database::open(&whole).unwrap().table("u").unwrap_err().to_string().contains("no table u"));
    }
}
