//! Finds the functions, files and lines for addresses in a binary.

use std::fs::File;
use std::ops::Range;
use std::path::Path;

use addr2line::{Loader, demangle_auto};
use object::{Object, ObjectSymbol, ReadCache};
use strongroom_explore::Frame;

/// A binary, with as much information as it has.
pub(super) struct Binary {
    name: String,
    debug: Option<Loader>,
    /// A stripped library keeps only its exports, so the nearest symbol would often be the wrong one.
    symbols: Vec<(Range<u64>, String)>,
}

impl Binary {
    pub(super) fn open(path: &Path) -> Self {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let path = Some(path).filter(|path| path.is_file());
        Self {
            name,
            debug: path.and_then(|path| Loader::new(path).ok()),
            symbols: path.and_then(symbols).unwrap_or_default(),
        }
    }

    /// Returns the frame for an address, after those of the functions that are inlined there.
    pub(super) fn frames(&self, address: u64) -> Vec<Frame> {
        let symbol = || {
            let (_, name) = self.symbols.iter().find(|(range, _)| range.contains(&address))?;
            Some(demangle_auto(name.into(), None).into_owned())
        };
        let mut frames = Vec::new();
        let mut found = self.debug.as_ref().and_then(|debug| debug.find_frames(address).ok());
        while let Some(frame) = found.as_mut().and_then(|found| found.next().ok()?) {
            let Some((file, line)) = frame.location.and_then(|at| at.file.zip(at.line)) else { continue };
            let function = frame.function.and_then(|name| Some(name.demangle().ok()?.into_owned()));
            frames.push(Frame {
                function: function.or_else(symbol),
                file: file.to_owned(),
                line: Some(line),
            });
        }
        if frames.is_empty() {
            frames.push(Frame {
                function: symbol(),
                file: format!("{}+{address:#x}", self.name),
                line: None,
            });
        }
        frames
    }
}

fn symbols(path: &Path) -> Option<Vec<(Range<u64>, String)>> {
    let content = ReadCache::new(File::open(path).ok()?);
    let file = object::File::parse(&content).ok()?;
    let functions = file
        .symbols()
        .chain(file.dynamic_symbols())
        .filter(|symbol| symbol.kind() == object::SymbolKind::Text);
    let described = functions.filter_map(|symbol| {
        Some((symbol.address()..symbol.address().checked_add(symbol.size())?, symbol.name().ok()?.to_owned()))
    });
    Some(described.collect())
}
