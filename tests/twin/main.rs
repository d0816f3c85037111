//! `strongroom probe` leaves a device as it was, and a twin behaves like its device.

mod profiles;

use std::fs;

use strongroom_testkit::Cluster;

#[test]
fn testkit_starts_a_twin_with_weak_defaults() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "['default generate aes']\nfalse = ['SENSITIVE']").unwrap();
    let cluster = Cluster::builder().profile(&file.path().to_string_lossy()).weak_defaults().start();
    let config = fs::read_to_string(cluster.config()).unwrap();
    assert!(config.contains("twin = ") && config.contains("weak_defaults = true"), "{config}");
}
