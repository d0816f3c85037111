//! Lists and reads the files of audit streams. A stream is one node's log: a directory with numbered files of
//! records, and the file `head`, which identifies the last record.

use std::path::{Path, PathBuf};
use std::{fs, io};

use strongroom_daemon_home::{Home, HomeError};
use strongroom_model::NodeId;

use super::chain::{ChainKey, unverified_head_sequence};
use super::record::parse_unverified;

/// The name of the file that identifies a stream's last record.
pub(super) const HEAD_FILE: &str = "head";
/// The maximum size in bytes of a file that is read into memory. The daemon writes only smaller files.
const MAX_READ_SIZE: u64 = 64 * 1024 * 1024;

/// The content of all files of a node's stream.
#[derive(Clone, Debug)]
pub struct Stream {
    /// The node that wrote the stream.
    pub node: NodeId,
    /// The files with records, oldest first.
    pub files: Vec<LogFile>,
    /// The content of the file `head` before the records were read; `None` if the file doesn't exist.
    pub head: Option<Vec<u8>>,
    /// The content of the file `head` after the records were read. It differs from [`Self::head`] if a daemon
    /// wrote records in between.
    pub later_head: Option<Vec<u8>>,
}

/// One of a stream's numbered files.
#[derive(Clone, Debug)]
pub struct LogFile {
    /// The file's name, such as `00000000.log`.
    pub name: String,
    /// The file's bytes, with one record per line.
    pub content: Vec<u8>,
}

impl Stream {
    /// Returns the suffix that the stream's name must have: a dash and the node's number.
    pub(super) fn name_suffix(&self) -> String {
        format!("-{}", self.node.0)
    }

    /// Returns the stream's name, which is stored in the member `hsm`. Takes it from the head if the head is
    /// authentic, and otherwise from the first authentic record. Returns `None` if neither exists.
    pub fn hsm(&self, key: &ChainKey) -> Option<String> {
        if let Some(line) = &self.head
            && let Some(head) = key.open_head(line)
        {
            return Some(head.hsm);
        }

        self.lines().find_map(|(.., line)| key.open(line)).map(|record| record.hsm)
    }

    /// Returns an export for [`super::verify_export`]: the records up to the one that the head identifies,
    /// followed by the head.
    pub fn export(&self) -> Vec<u8> {
        let head_sequence = self.head.as_deref().and_then(unverified_head_sequence);

        let mut export = Vec::new();
        for (.., line) in self.lines() {
            // Skip records that a running daemon appended after the head was read, so that the export ends
            // with the record that its head identifies.
            if let Some(head_sequence) = head_sequence
                && let Some(record) = str::from_utf8(line).ok().and_then(parse_unverified)
                && record.sequence > head_sequence
            {
                continue;
            }
            export.extend_from_slice(line);
            export.push(b'\n');
        }

        export.extend(self.head.iter().flatten());
        export
    }

    /// Returns the file name, the line number (from 1) and the content of each line.
    pub fn lines(&self) -> impl Iterator<Item = (&str, usize, &[u8])> {
        self.files.iter().flat_map(|file| {
            let lines = split_lines(&file.content).enumerate();
            lines.map(|(index, line)| (file.name.as_str(), index + 1, line))
        })
    }
}

/// Follows a stream while it grows, like `tail -f`.
#[derive(Debug)]
pub struct Tail {
    dir: PathBuf,
    /// The position of the next unread line; `None` until a file has been read.
    position: Option<Position>,
}

#[derive(Clone, Copy, Debug)]
struct Position {
    file_number: u32,
    offset: u64,
}

impl Position {
    const fn start_of(file_number: u32) -> Self {
        Self { file_number, offset: 0 }
    }
}

impl Tail {
    /// Creates a reader that starts at the first record of a node's stream.
    pub fn new(home: &Home, cluster: &str, node: NodeId) -> Self {
        Self { dir: home.audit_of_node(cluster, node), position: None }
    }

    /// Returns the complete lines that the previous calls haven't returned, from at most one file. The result
    /// is empty if there are no new lines.
    ///
    /// # Errors
    ///
    /// [`HomeError::Io`] if the stream's directory or one of its files can't be read.
    pub fn next_lines(&mut self) -> Result<Vec<Vec<u8>>, HomeError> {
        loop {
            let numbers = file_numbers(&self.dir)?;
            let start_of_stream = numbers.first().copied().map(Position::start_of);
            let Some(Position { file_number, offset }) = self.position.or(start_of_stream) else {
                return Ok(Vec::new());
            };

            // Treat an expired or removed file as empty, so that the loop moves on to the next file.
            let content = read_if_exists(&file_path(&self.dir, file_number))?.unwrap_or_default();
            let unread = content.get(usize::try_from(offset).unwrap_or(usize::MAX)..).unwrap_or_default();
            let complete = complete_lines(unread);
            self.position = Some(Position { file_number, offset: offset + complete.len() as u64 });
            if !complete.is_empty() {
                return Ok(split_lines(complete).map(<[u8]>::to_vec).collect());
            }

            match numbers.iter().find(|next| **next > file_number) {
                Some(next) => self.position = Some(Position::start_of(*next)),
                None => return Ok(Vec::new()),
            }
        }
    }
}

/// Returns the sorted names of all clusters that have streams or should have them. A cluster in the data
/// directory is included even if its streams are missing.
///
/// # Errors
///
/// [`HomeError::Io`] if a directory can't be read.
pub fn clusters(home: &Home) -> Result<Vec<String>, HomeError> {
    let mut clusters = entry_names_if_exists(&home.audit())?;
    // Skip entries that aren't clusters. They can exist if the audit directory is a separate file system.
    clusters.retain(|name| name != "lost+found" && home.audit_of(name).is_dir());

    // Add each cluster that has a commit marker (`NAME.witness`), and so must have logs. A cluster has that
    // file once it has served requests, but not if its creation was interrupted.
    let store_files = entry_names_if_exists(&home.clusters())?;
    let with_marker = store_files.iter().filter_map(|name| name.strip_suffix(".witness"));
    clusters.extend(with_marker.map(str::to_owned));

    clusters.sort();
    clusters.dedup();
    Ok(clusters)
}

/// Reads a cluster's streams in the order of their nodes, or only the stream of `node`.
///
/// # Errors
///
/// [`HomeError::Io`] if a stream can't be read, or if there is no such stream.
pub fn streams(home: &Home, cluster: &str, node: Option<NodeId>) -> Result<Vec<Stream>, HomeError> {
    let mut streams = Vec::new();
    for node in nodes(home, cluster, node)? {
        let dir = home.audit_of_node(cluster, node);
        // Retry once, because a file can expire after it's listed and before it's read.
        streams.push(read_stream(&dir, node).or_else(|_| read_stream(&dir, node))?);
    }
    Ok(streams)
}

/// Returns the nodes of a cluster that have streams, in ascending order. If `node` is given, returns only
/// that node.
///
/// # Errors
///
/// [`HomeError::Io`] if the cluster's directory can't be read, or if there is no such stream.
pub fn nodes(home: &Home, cluster: &str, node: Option<NodeId>) -> Result<Vec<NodeId>, HomeError> {
    let dir = home.audit_of(cluster);
    let mut nodes: Vec<NodeId> =
        entry_names(&dir)?.iter().filter_map(|name| name.parse().ok()).map(NodeId).collect();
    nodes.sort();

    if let Some(selected) = node {
        nodes.retain(|node| *node == selected);
    }
    if nodes.is_empty() {
        return Err(HomeError::io("find an audit log in", &dir, io::Error::from(io::ErrorKind::NotFound)));
    }
    Ok(nodes)
}

/// Returns the total size in bytes of a cluster's streams, including those of removed nodes. Reads only
/// metadata, and skips files that disappear during the scan.
pub fn size(home: &Home, cluster: &str) -> u64 {
    readable_entries(home.audit_of(cluster))
        .flat_map(|stream| readable_entries(stream.path()))
        .filter_map(|file| file.metadata().ok())
        .map(|metadata| metadata.len())
        .sum()
}

fn read_stream(dir: &Path, node: NodeId) -> Result<Stream, HomeError> {
    let head = read_head(dir)?;

    let mut files = Vec::new();
    for number in file_numbers(dir)? {
        let path = file_path(dir, number);
        let content = read_file(&path).map_err(|error| HomeError::io("read", &path, error))?;
        files.push(LogFile { name: file_name(number), content });
    }

    Ok(Stream { node, files, head, later_head: read_head(dir)? })
}

/// Reads a stream's file `head`. Returns `None` if the file doesn't exist.
pub(super) fn read_head(dir: &Path) -> Result<Option<Vec<u8>>, HomeError> {
    read_if_exists(&dir.join(HEAD_FILE))
}

fn read_if_exists(path: &Path) -> Result<Option<Vec<u8>>, HomeError> {
    match read_file(path) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(HomeError::io("read", path, error)),
    }
}

/// Reads a file of a stream. Fails if the file is larger than [`MAX_READ_SIZE`].
pub(super) fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    if fs::metadata(path)?.len() > MAX_READ_SIZE {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it's larger than any that a daemon writes"));
    }
    fs::read(path)
}

/// Returns `content` up to and including its last newline.
pub(super) fn complete_lines(content: &[u8]) -> &[u8] {
    let len = content.iter().rposition(|byte| *byte == b'\n').map_or(0, |index| index + 1);
    &content[..len]
}

/// Returns the lines of `content` without their newlines, including an incomplete last line.
fn split_lines(content: &[u8]) -> impl Iterator<Item = &[u8]> {
    content.split_inclusive(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\n").unwrap_or(line))
}

/// Returns the path of the numbered file `number` in a stream's directory.
pub(super) fn file_path(dir: &Path, number: u32) -> PathBuf {
    dir.join(file_name(number))
}

/// Returns the numbers of a stream's files, in ascending order.
pub(super) fn file_numbers(dir: &Path) -> Result<Vec<u32>, HomeError> {
    let mut numbers: Vec<u32> = entry_names(dir)?.iter().filter_map(|name| parse_file_name(name)).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

fn file_name(number: u32) -> String {
    format!("{number:08}.log")
}

fn parse_file_name(name: &str) -> Option<u32> {
    let digits = name.strip_suffix(".log").filter(|digits| digits.len() == 8)?;
    digits.parse().ok()
}

fn entry_names(dir: &Path) -> Result<Vec<String>, HomeError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| HomeError::io("read", dir, error))? {
        let entry = entry.map_err(|error| HomeError::io("read", dir, error))?;
        names.push(entry.file_name().to_string_lossy().into_owned());
    }
    Ok(names)
}

fn entry_names_if_exists(dir: &Path) -> Result<Vec<String>, HomeError> {
    if dir.exists() { entry_names(dir) } else { Ok(Vec::new()) }
}

/// Lists a directory, and ignores all errors.
fn readable_entries(dir: PathBuf) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(dir).into_iter().flatten().flatten()
}
