//! Chooses the targets of symbolic links in the copy of the working directory. A link that still pointed into
//! the original directory would let a run modify the user's files.

use std::fs;
use std::path::{Component, Path, PathBuf};

/// Returns the target for the copy of a link. A target inside `source` is redirected into the copy.
///
/// `source` is the canonical path of the original directory, `link` is the link's path relative to `source`,
/// and `target` is the link's original target.
pub(crate) fn target_in_copy(source: &Path, link: &Path, target: PathBuf) -> PathBuf {
    // A relative target that stays inside the directory also works in the copy.
    if target.is_relative() && !escapes(&link.with_file_name(&target)) {
        return target;
    }

    let absolute = source.join(link).with_file_name(target);
    let Some(inside) = path_inside(source, &absolute) else {
        // A target outside `source` is made absolute, so that it also resolves from the copy.
        return absolute;
    };

    // Build a relative target: up from the link's directory to the root of the copy, and down to the target.
    let to_root = link.components().skip(1).map(|_| Component::ParentDir);
    [Component::CurDir].into_iter().chain(to_root).chain(inside.components()).collect()
}

/// Reports whether a relative path leaves its starting directory through `..` components.
pub(crate) fn escapes(path: &Path) -> bool {
    let depth = path.components().try_fold(0_usize, |depth, component| match component {
        Component::ParentDir => depth.checked_sub(1),
        Component::Normal(_) => Some(depth + 1),
        _ => Some(depth),
    });
    path.is_relative() && depth.is_none()
}

/// Returns the location of `target` relative to `source`, or `None` if it lies outside of `source`.
fn path_inside(source: &Path, target: &Path) -> Option<PathBuf> {
    // Leave the last component unresolved if possible. It may be a second link inside `source`. If a run
    // replaces that second link, the first link must follow the replacement.
    if let Some(parent) = target.parent()
        && let Some(name) = target.file_name()
        && let Ok(inside) = resolve(parent).join(name).strip_prefix(source)
    {
        return Some(inside.to_owned());
    }

    resolve(target).strip_prefix(source).ok().map(Path::to_owned)
}

/// Resolves the symbolic links in the longest prefix of a path that exists.
fn resolve(path: &Path) -> PathBuf {
    for ancestor in path.ancestors() {
        if let Ok(canonical) = fs::canonicalize(ancestor)
            && let Ok(rest) = path.strip_prefix(ancestor)
        {
            return canonical.join(rest);
        }
    }
    path.to_owned()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_into_the_original_point_into_the_copy() {
        let directory = tempfile::tempdir().unwrap();
        let outside = directory.path().canonicalize().unwrap();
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
