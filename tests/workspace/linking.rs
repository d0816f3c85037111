//! Checks that the flags in `.cargo/config.toml` take no protection from the binaries.

use std::process::Command;

use strongroom_testkit::{bin_dir, run};

#[test]
fn binaries_have_full_relro() {
    for file in ["strongroom", "libstrongroom_pkcs11.so", "libstrongroom_openssl.so", "libstrongroom_jce.so"]
    {
        let mut readelf = Command::new("readelf");
        readelf.args(["--dynamic", "--program-headers"]).arg(bin_dir().join(file));
        let headers = run(&mut readelf).expect_success().stdout();

        assert!(headers.contains("GNU_RELRO") && headers.contains("BIND_NOW"), "{file}:\n{headers}");
    }
}
