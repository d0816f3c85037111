//! Resolves addresses in a binary to functions, source files and lines.

use std::fs::File;
use std::ops::Range;
use std::path::Path;

use addr2line::{Loader, demangle_auto};
use object::{Object, ObjectSymbol, ReadCache};
use strongroom_explore::Frame;

/// The debug information and the symbol table of an executable or a shared library. Either can be missing.
pub(super) struct Binary {
    name: String,
    debug_info: Option<Loader>,
    /// The address range and the mangled name of each function. A lookup by the nearest start address would
    /// often be wrong, because a stripped library has symbols only for its exports.
    symbols: Vec<(Range<u64>, String)>,
}

impl Binary {
    /// Reads a binary. If that fails, its frames consist of only the file name and the address.
    pub(super) fn open(path: &Path) -> Self {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if !path.is_file() {
            return Self { name, debug_info: None, symbols: Vec::new() };
        }

        Self { name, debug_info: Loader::new(path).ok(), symbols: read_symbols(path).unwrap_or_default() }
    }

    /// Returns at least one frame for an address. Functions that were inlined at the address come first.
    pub(super) fn frames(&self, address: u64) -> Vec<Frame> {
        let frames = self.source_frames(address);
        if !frames.is_empty() {
            return frames;
        }

        let file = format!("{}+{address:#x}", self.name);
        vec![Frame { function: self.symbol_name(address), file, line: None }]
    }

    /// Returns the frames for which the debug information has a source file and a line.
    fn source_frames(&self, address: u64) -> Vec<Frame> {
        let mut frames = Vec::new();
        let Some(debug_info) = &self.debug_info else { return frames };
        let Ok(mut candidates) = debug_info.find_frames(address) else { return frames };

        while let Ok(Some(frame)) = candidates.next() {
            let Some((file, line)) = frame.location.and_then(|location| location.file.zip(location.line))
            else {
                continue;
            };
            let function = frame.function.and_then(|name| Some(name.demangle().ok()?.into_owned()));
            frames.push(Frame {
                function: function.or_else(|| self.symbol_name(address)),
                file: file.to_owned(),
                line: Some(line),
            });
        }
        frames
    }

    fn symbol_name(&self, address: u64) -> Option<String> {
        let (_, name) = self.symbols.iter().find(|(range, _)| range.contains(&address))?;
        Some(demangle_auto(name.into(), None).into_owned())
    }
}

/// Reads the functions from the static and the dynamic symbol table.
fn read_symbols(path: &Path) -> Option<Vec<(Range<u64>, String)>> {
    let content = ReadCache::new(File::open(path).ok()?);
    let file = object::File::parse(&content).ok()?;

    let functions = file
        .symbols()
        .chain(file.dynamic_symbols())
        .filter(|symbol| symbol.kind() == object::SymbolKind::Text)
        .filter_map(|symbol| {
            let end = symbol.address().checked_add(symbol.size())?;
            Some((symbol.address()..end, symbol.name().ok()?.to_owned()))
        });
    Some(functions.collect())
}
