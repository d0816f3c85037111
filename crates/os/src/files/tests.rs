use std::io::ErrorKind;

use super::*;

/// Returns a private folder, and the path of a file in it that doesn't exist.
fn place() -> (tempfile::TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("K\u{e4}se und Brot");
    (directory, path)
}

#[test]
fn existing_file_is_refused_emptied_kept_or_extended() {
    let (_directory, path) = place();
    let after = |if_exists, text: &str| {
        create(&path, PRIVATE, if_exists)?.write_all(text.as_bytes())?;
        fs::read_to_string(&path)
    };
    assert_eq!(after(IfExists::Fail, "first").unwrap(), "first");
    assert_eq!(after(IfExists::Fail, "other").unwrap_err().kind(), ErrorKind::AlreadyExists);
    assert_eq!(after(IfExists::Keep, "wo").unwrap(), "worst");
    assert_eq!(after(IfExists::Append, "!").unwrap(), "worst!");
    assert_eq!(after(IfExists::Truncate, "new").unwrap(), "new");
}

#[test]
fn unflushed_replacement_leaves_no_draft_and_spares_a_directory() {
    let (directory, path) = place();
    skip_flushes_in(directory.path());
    let draft = directory.path().join("draft");

    for content in ["first", "second"] {
        replace(&path, &draft, content.as_bytes(), PRIVATE).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), content);
        assert!(!draft.exists());
    }

    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    replace(&path, &draft, b"third", PRIVATE).unwrap_err();
    assert!(path.is_dir() && !draft.exists());
}

#[test]
fn appended_file_can_be_truncated_and_read() {
    let (_directory, path) = place();
    let mut file = create_readable(&path, PRIVATE, IfExists::Append).unwrap();
    file.write_all(b"whole torn").unwrap();
    truncate(&file, 5).unwrap();
    let mut part = [0; 3];
    read_at(&file, &mut part, 1).unwrap();
    assert_eq!(&part, b"hol");
    assert_eq!(read_at(&file, &mut part, 3).unwrap_err().kind(), ErrorKind::UnexpectedEof);
    file.write_all(b"!").unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"whole!");
}

#[test]
fn private_file_is_ours_until_its_mode_opens_it() {
    let (_directory, path) = place();
    create(&path, PRIVATE, IfExists::Fail).unwrap();
    let found = access(&path).unwrap();
    assert!(found.is_private() && found.owner.is_current(), "{found:?}");
    set_mode(&path, 0o644).unwrap();
    assert_eq!(access(&path).unwrap().mode & 0o066, 0o044);
    set_mode(&path, PRIVATE).unwrap();
    assert!(access(&path).unwrap().is_private());
}

#[test]
fn paths_of_more_than_260_characters_work() {
    let (_directory, path) = place();
    let deep = path.join("a".repeat(150)).join("b".repeat(150));
    create_directories(&deep, PRIVATE_DIRECTORY).unwrap();
    create_directories(&deep, PRIVATE_DIRECTORY).unwrap();
    assert!(access(&path).unwrap().is_private() && is_writable(&deep));
    replace(&deep.join("file"), &deep.join("draft"), b"content", PRIVATE).unwrap();
    assert_eq!(fs::read(canonical(&deep.join("file")).unwrap()).unwrap(), b"content");
    assert!(space(&deep.join("file")).unwrap().size > 0);
    remove_tree(&path).unwrap();
    assert_eq!(remove_tree(&path).unwrap_err().kind(), ErrorKind::NotFound);
}

#[test]
fn replaced_file_has_another_identity_and_stamp() {
    let (directory, path) = place();
    let mut file = create(&path, PRIVATE, IfExists::Fail).unwrap();
    let before = stamp(&path).unwrap();
    file.write_all(b"more").unwrap();
    assert_ne!(stamp(&path).unwrap(), before);
    assert!(is_at(&file, &path) && is_at(&open_directory(directory.path()).unwrap(), directory.path()));
    rename(&path, &path.with_extension("old")).unwrap();
    replace(&path, &path.with_extension("new"), b"more", PRIVATE).unwrap();
    assert!(!is_at(&file, &path));
    assert_eq!(status_of(&file).unwrap().len, status(&path).unwrap().len);
}

#[test]
fn locked_file_names_its_holder_and_stays_readable() {
    let (_directory, path) = place();
    let [mut held, other] = [(); 2].map(|()| create(&path, PRIVATE, IfExists::Keep).unwrap());
    writeln!(held, "{}", std::process::id()).unwrap();
    assert_eq!((is_locked(&path), lock_holder(&path)), (false, None));
    lock(&held).unwrap();
    assert!(!try_lock(&other).unwrap());
    assert_eq!((is_locked(&path), lock_holder(&path)), (true, Some(std::process::id())));
    assert!(!fs::read(&path).unwrap().is_empty());
    drop(held);
    // A process that another test is starting may share the lock for a moment.
    lock(&other).unwrap();
}

#[test]
fn reserved_space_leaves_the_length_unchanged() {
    let (_directory, path) = place();
    let file = create(&path, PRIVATE, IfExists::Append).unwrap();
    reserve(&file, &path, 0, 4096).unwrap();
    assert_eq!(status(&path).unwrap().len, 0);
}

#[test]
fn space_without_room_for_files_counts_as_full() {
    let with = |free_files| Space { size: 9, free: 7, free_files }.free_for_new_files();
    assert_eq!([None, Some(MIN_FREE_INODES), Some(MIN_FREE_INODES - 1)].map(with), [7, 7, 0]);
}

#[test]
fn file_past_its_limit_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    let file = File::create(&path).unwrap();
    file.set_len(1 << 20).unwrap();
    assert_eq!(read_at_most(&path, 1).unwrap().len(), 1 << 20);
    file.set_len((1 << 20) + 1).unwrap();
    assert!(read_at_most(&path, 1).unwrap_err().to_string().contains("more than 1 MiB"));
}
