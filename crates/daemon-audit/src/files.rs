//! Reads the files of streams.

use std::path::{Path, PathBuf};
use std::{fs, io};

use strongroom_daemon_home::{Home, HomeError};
use strongroom_model::NodeId;

use super::chain::ChainKey;
use super::record::stored;

/// The name of the file with the end of a stream.
pub(super) const HEAD: &str = "head";
/// The greatest length of a file that is read into memory, in bytes. All files of a stream are shorter.
const MAX_READ: u64 = 64 * 1024 * 1024;

/// The files of a node's stream.
#[derive(Clone, Debug)]
pub struct Stream {
    /// The node.
    pub node: NodeId,
    /// The files with records, in order.
    pub files: Vec<LogFile>,
    /// The content of `head` before the records were read; `None` if it doesn't exist.
    pub head: Option<Vec<u8>>,
    /// The content of `head` afterwards. It differs if a daemon wrote records meanwhile.
    pub later_head: Option<Vec<u8>>,
}

/// A file of a stream.
#[derive(Clone, Debug)]
pub struct LogFile {
    /// Its name, `00000000.log`.
    pub name: String,
    /// The content.
    pub content: Vec<u8>,
}

impl Stream {
    /// Returns the end of the names of this node's streams.
    pub(super) fn end_of_name(&self) -> String {
        format!("-{}", self.node.0)
    }

    /// Returns the name that the stream itself has: of its head, or of a record. Returns `None` if neither is
    /// intact.
    pub fn hsm(&self, key: &ChainKey) -> Option<String> {
        let of_head = self.head.as_ref().and_then(|line| key.open_head(line)).map(|head| head.hsm);
        of_head.or_else(|| self.lines().find_map(|(.., line)| key.open(line)).map(|record| record.hsm))
    }

    /// Returns the lines up to the record that the head names, and the head. [`super::verify_export`] checks
    /// them.
    pub fn export(&self) -> Vec<u8> {
        let end = self.head.as_deref().and_then(end_of);
        let is_within = |line: &[u8]| {
            let number = str::from_utf8(line).ok().and_then(stored).map(|record| record.sequence);
            // A daemon that runs has written on since the head was read.
            !matches!((number, end), (Some(number), Some(end)) if number > end)
        };
        let lines = self.lines().filter(|(.., line)| is_within(line));
        let mut content: Vec<u8> = lines.flat_map(|(.., line)| [line, b"\n"].concat()).collect();
        content.extend(self.head.iter().flatten());
        content
    }

    /// Returns all lines, with the file and the number of each.
    pub fn lines(&self) -> impl Iterator<Item = (&str, usize, &[u8])> {
        self.files.iter().flat_map(|file| {
            let lines = file.content.split_inclusive(|byte| *byte == b'\n').enumerate();
            lines.map(|(at, line)| (file.name.as_str(), at + 1, line.strip_suffix(b"\n").unwrap_or(line)))
        })
    }
}

/// Returns the names of the clusters that have streams, and of those in the home directory that must have
/// some, in order.
///
/// # Errors
///
/// [`HomeError::Io`] if a directory can't be read.
pub fn clusters(home: &Home) -> Result<Vec<String>, HomeError> {
    let content = |dir: &Path| if dir.exists() { names(dir) } else { Ok(Vec::new()) };
    let mut clusters = content(&home.audit())?;
    // The logs can be on a file system of their own, with other files.
    clusters.retain(|name| name != "lost+found" && home.audit_of(name).is_dir());
    // A cluster has a commit marker before it serves, and an interrupted creation leaves none.
    clusters.extend(
        content(&home.clusters())?.iter().filter_map(|name| name.strip_suffix(".witness")).map(str::to_owned),
    );
    clusters.sort();
    clusters.dedup();
    Ok(clusters)
}

/// Reads the streams of a cluster in the order of the nodes, or the stream of one node.
///
/// # Errors
///
/// [`HomeError::Io`] if they can't be read or don't exist.
pub fn streams(home: &Home, cluster: &str, node: Option<NodeId>) -> Result<Vec<Stream>, HomeError> {
    let nodes = nodes(home, cluster, node)?;
    let read = |node| read(&home.audit_of_node(cluster, node), node);
    // A file can expire between the listing and its turn.
    nodes.into_iter().map(|node| read(node).or_else(|_| read(node))).collect()
}

/// Returns the nodes that have streams, in ascending order, or only `node`.
///
/// # Errors
///
/// As [`streams`].
pub fn nodes(home: &Home, cluster: &str, node: Option<NodeId>) -> Result<Vec<NodeId>, HomeError> {
    let dir = home.audit_of(cluster);
    let mut nodes: Vec<NodeId> =
        names(&dir)?.iter().filter_map(|name| name.parse().ok()).map(NodeId).collect();
    nodes.sort();
    if let Some(node) = node {
        nodes.retain(|other| *other == node);
    }
    if nodes.is_empty() {
        return Err(HomeError::io("find an audit log in", &dir, io::Error::from(io::ErrorKind::NotFound)));
    }
    Ok(nodes)
}

/// Returns the bytes in the directories of a cluster's streams, also of removed nodes. Reads no file. Leaves
/// out files that somebody moves away meanwhile.
pub fn size(home: &Home, cluster: &str) -> u64 {
    let entries = |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().flatten();
    let files = entries(home.audit_of(cluster)).flat_map(|stream| entries(stream.path()));
    files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}

/// Returns the sequence number in a head, without checking the head.
fn end_of(head: &[u8]) -> Option<u64> {
    let fields: serde_json::Value = serde_json::from_slice(head).ok()?;
    u64::from_str_radix(fields["head"].as_str()?.strip_prefix("0x")?, 16).ok()
}

fn read(dir: &Path, node: NodeId) -> Result<Stream, HomeError> {
    let head = read_head(dir)?;
    let files = numbers(dir)?.into_iter().map(|number| {
        let path = path(dir, number);
        let content = contents(&path).map_err(|error| HomeError::io("read", &path, error))?;
        Ok(LogFile { name: name(number), content })
    });
    let files = files.collect::<Result<_, HomeError>>()?;
    Ok(Stream { node, files, head, later_head: read_head(dir)? })
}

/// Reads the file `head`. Returns `None` if it doesn't exist.
pub(super) fn read_head(dir: &Path) -> Result<Option<Vec<u8>>, HomeError> {
    let path = dir.join(HEAD);
    match contents(&path) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(HomeError::io("read", &path, error)),
    }
}

/// Follows a stream, and reads new lines.
#[derive(Debug)]
pub struct Tail {
    dir: PathBuf,
    /// The file and the position in it.
    at: Option<(u32, u64)>,
}

impl Tail {
    /// Begins with the first record of a node's stream.
    pub fn new(home: &Home, cluster: &str, node: NodeId) -> Self {
        Self { dir: home.audit_of_node(cluster, node), at: None }
    }

    /// Returns the complete lines since the last call, at most those of one file. Returns none if there are
    /// no new ones.
    ///
    /// # Errors
    ///
    /// [`HomeError::Io`].
    pub fn next_lines(&mut self) -> Result<Vec<Vec<u8>>, HomeError> {
        loop {
            let numbers = numbers(&self.dir)?;
            let Some((number, offset)) = self.at.or_else(|| numbers.first().map(|first| (*first, 0))) else {
                return Ok(Vec::new());
            };
            let path = path(&self.dir, number);
            let content = match contents(&path) {
                // It has expired or was removed, and the stream continues in a later file.
                Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
                content => content.map_err(|error| HomeError::io("read", &path, error))?,
            };
            let new = content.get(usize::try_from(offset).unwrap_or(usize::MAX)..).unwrap_or_default();
            let whole = new.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
            self.at = Some((number, offset + whole as u64));
            if whole > 0 {
                let lines = new[..whole].split_inclusive(|byte| *byte == b'\n');
                return Ok(lines.map(|line| line.strip_suffix(b"\n").unwrap_or(line).to_vec()).collect());
            }
            match numbers.iter().find(|next| **next > number) {
                Some(next) => self.at = Some((*next, 0)),
                None => return Ok(Vec::new()),
            }
        }
    }
}

/// Reads a file. Fails if it's longer than any file that a daemon wrote.
pub(super) fn contents(path: &Path) -> io::Result<Vec<u8>> {
    if fs::metadata(path)?.len() > MAX_READ {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it's larger than any that a daemon writes"));
    }
    fs::read(path)
}

/// Returns the name of the file with this number.
fn name(number: u32) -> String {
    format!("{number:08}.log")
}

/// Returns the path of the file with this number.
pub(super) fn path(dir: &Path, number: u32) -> PathBuf {
    dir.join(name(number))
}

/// Returns the numbers of a stream's files, in ascending order.
pub(super) fn numbers(dir: &Path) -> Result<Vec<u32>, HomeError> {
    let number = |file: &String| {
        let number = file.strip_suffix(".log").filter(|digits| digits.len() == 8)?;
        number.parse().ok()
    };
    let mut numbers: Vec<u32> = names(dir)?.iter().filter_map(number).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

fn names(dir: &Path) -> Result<Vec<String>, HomeError> {
    let unreadable = |error| HomeError::io("read", dir, error);
    let entries = fs::read_dir(dir).map_err(unreadable)?;
    let name = |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
    entries.map(name).collect::<io::Result<_>>().map_err(unreadable)
}
