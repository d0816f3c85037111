//! Decides where the copy of a symbolic link points. One that led into the original would let runs change
//! that.

use std::fs;
use std::path::{Component, Path, PathBuf};

/// Returns the target for the copy of the link at `path` in the folder `source`, whose own path has no links.
pub(crate) fn target_in_copy(source: &Path, path: &Path, target: PathBuf) -> PathBuf {
    if target.is_relative() && !leaves(&path.with_file_name(&target)) {
        return target;
    }
    let absolute = source.join(path).with_file_name(target);
    // A target that is itself a link in the folder stays the target, because a run may replace it.
    let named = absolute.parent().zip(absolute.file_name()).map(|(folder, name)| resolve(folder).join(name));
    let inside = |real: PathBuf| real.strip_prefix(source).ok().map(Path::to_owned);
    match named.and_then(inside).or_else(|| inside(resolve(&absolute))) {
        Some(inside) => {
            let up = path.components().skip(1).map(|_| Component::ParentDir);
            [Component::CurDir].into_iter().chain(up).chain(inside.components()).collect()
        }
        // A link that leads out of the folder must still arrive.
        None => absolute,
    }
}

/// Resolves the links in a path, as far as it exists.
fn resolve(path: &Path) -> PathBuf {
    let real = |start: &Path| Some(fs::canonicalize(start).ok()?.join(path.strip_prefix(start).ok()?));
    path.ancestors().find_map(real).unwrap_or_else(|| path.to_owned())
}

/// Reports whether a relative path leads out of the folder where it begins.
pub(crate) fn leaves(path: &Path) -> bool {
    let mut components = path.components();
    let depth = components.try_fold(0_usize, |depth, component| match component {
        Component::ParentDir => depth.checked_sub(1),
        Component::Normal(_) => Some(depth + 1),
        _ => Some(depth),
    });
    path.is_relative() && depth.is_none()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_into_the_original_point_into_the_copy() {
        let folder = tempfile::tempdir().unwrap();
        let outside = folder.path().canonicalize().unwrap();
        let source = outside.join("app");
        fs::create_dir_all(source.join("a/b")).unwrap();
        symlink(&source, outside.join("alias")).unwrap();
        let target = |path: &str, target: &Path| target_in_copy(&source, Path::new(path), target.to_owned());
        assert_eq!(target("link", &source.join("a/b")), Path::new("./a/b"));
        assert_eq!(target("a/link", &source.join("missing/file")), Path::new("./../missing/file"));
        assert_eq!(target("a/link", &source), Path::new("./.."));
        assert_eq!(target("link", Path::new("../app/a")), Path::new("./a"));
        assert_eq!(target("link", &outside.join("alias/a")), Path::new("./a"));
        assert_eq!(target("link", &outside.join("alias")), Path::new("."));
        assert_eq!(target("a/link", Path::new("b")), Path::new("b"));
        assert_eq!(target("link", Path::new("../other")), source.join("../other"));
    }
}
