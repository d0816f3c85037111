//! Tokens in a database. Debian builds SoftHSM without this format, so the test writes the database: with the tables of SoftHSM's
//! source (`src/lib/object_store/DBObject.cpp`), and the content of a token that SoftHSM made.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

use strongroom_softhsm::{Object, read};
use strongroom_testkit::{Cluster, run, strongroom};
use strongroom_tests::program;

use super::{PIN, SoftHsm};

const SCHEMA: &str = "create table object (id integer primary key autoincrement);";
/// The tables of attributes: what each is called and has.
const TABLES: [(&str, &str); 7] = [
    ("text", "text"),
    ("integer", "integer"),
    ("binary", "blob"),
    ("array", "blob"),
    ("boolean", "boolean"),
    ("datetime", "datetime"),
    ("real", "real"),
];

#[test]
fn a_token_in_a_database_has_the_same_objects() {
    let cluster = Cluster::start();
    let softhsm = SoftHsm::new(&cluster);
    softhsm.create("files", PIN);
    for arguments in [
        "--keypairgen --key-type rsa:2048 --label rsa --id 01",
        "--keypairgen --key-type EC:prime256v1 --label ec --id 02",
        "--keygen --key-type AES:32 --label aes --id 03",
    ] {
        softhsm.tool("files", PIN, &arguments.split(' ').collect::<Vec<_>>());
    }
    let files = read(&softhsm.tokens()).expect("a token").tokens.remove(0);
    let folder = softhsm.tokens().join("database");
    fs::create_dir(&folder).expect("a folder");
    write_database(files.path(), &folder.join("sqlite3.db"));

    let database = read(&folder).expect("a token").tokens.remove(0);
    assert_eq!((database.label(), database.serial()), (files.label(), files.serial()));
    let sorted = |objects: Vec<Object>| {
        let mut objects: Vec<_> = objects.into_iter().map(|object| object.attributes).collect();
        objects.sort();
        objects
    };
    let expected = sorted(files.open(PIN.as_bytes()).expect("objects"));
    assert_eq!(expected.len(), 5);
    assert!(sorted(database.open(PIN.as_bytes()).expect("objects")) == expected);

    let refusal = softhsm.refusal(&["--pin", PIN]);
    assert!(refusal.contains("several tokens would become the cluster files"), "{refusal}");
    fs::remove_dir_all(files.path()).expect("a folder");
    let imported = softhsm.import(&["--pin", PIN, "--cluster", "copy"]);
    assert_eq!(imported["clusters"][0]["imported"], 5, "{imported}");

    // The token also works in SoftHSM's place.
    let library = cluster.folder().join("libsofthsm2.so");
    run(Command::new(strongroom()).args(["softhsm", "on", "--force", "--path"]).arg(&library));
    let mut list = Command::new(program("pkcs11-tool", "opensc"));
    list.arg("--module").arg(&library).args(["--token-label", "files", "--pin", PIN, "--list-objects"]);
    assert_eq!(run(list.env("SOFTHSM2_CONF", softhsm.config())).stdout().matches(" Key Object").count(), 5);
    run(Command::new(strongroom())
        .args(["softhsm", "with", "files", "down"])
        .env("SOFTHSM2_CONF", softhsm.config()));

    // SQLite ignores a journal whose header is still zero.
    fs::write(folder.join("sqlite3.db-journal"), [0; 512]).expect("a file");
    assert_eq!(read(&folder).expect("a token").tokens.len(), 1);

    fs::write(folder.join("sqlite3.db-journal"), "unfinished").expect("a file");
    let refusal = softhsm.refusal(&["--pin", PIN, "--cluster", "other"]);
    assert!(refusal.contains("sqlite3.db-journal has an unfinished change"), "{refusal}");
}

/// Copies the object files of a token into a new database.
fn write_database(token: &Path, database: &Path) {
    let mut sql = SCHEMA.to_owned();
    for (name, kind) in TABLES {
        let columns =
            format!("value {kind}, type integer, object_id integer references object(id) on delete cascade");
        write!(sql, "create table attribute_{name} ({columns}, id integer primary key autoincrement);")
            .expect("text");
    }
    let mut files: Vec<_> =
        fs::read_dir(token).expect("a folder").map(|entry| entry.expect("an entry").path()).collect();
    files.retain(|file| file.extension().is_some_and(|extension| extension == "object"));
    // The first object has the attributes of the token.
    files.sort_by_key(|file| !file.ends_with("token.object"));
    for (number, file) in (1..).zip(&files) {
        sql += "insert into object default values;";
        let content = fs::read(file).expect("a file");
        let mut rest = &content[8..];
        while !rest.is_empty() {
            let (attribute, kind) = (number_of(&mut rest), number_of(&mut rest));
            let (table, value) = match kind {
                1 => ("boolean", u8::from(take(&mut rest, 1)[0] != 0).to_string()),
                2 => ("integer", number_of(&mut rest).cast_signed().to_string()),
                3 => {
                    let len = number_of(&mut rest);
                    ("binary", format!("x'{}'", strongroom_model::hex(take(&mut rest, len))))
                }
                // An empty template, and an empty list of mechanisms.
                4 | 5 if number_of(&mut rest) == 0 => {
                    (if kind == 4 { "array" } else { "binary" }, "x''".to_owned())
                }
                _ => panic!("the tool created an attribute {attribute:#x} of kind {kind}"),
            };
            write!(sql, "insert into attribute_{table} (value, type, object_id) values ({value}, {attribute}, {number});")
                .expect("text");
        }
    }
    let script = database.with_extension("sql");
    fs::write(&script, sql).expect("a file");
    let mut sqlite = Command::new(program("sqlite3", "sqlite3"));
    run(sqlite.arg("-batch").arg(database).arg(format!(".read {}", script.display())));
    fs::remove_file(script).expect("a file");
}

fn take<'a>(rest: &mut &'a [u8], len: u64) -> &'a [u8] {
    let (taken, left) = rest.split_at(len as usize);
    *rest = left;
    taken
}

fn number_of(rest: &mut &[u8]) -> u64 {
    u64::from_be_bytes(take(rest, 8).try_into().expect("8 bytes"))
}
