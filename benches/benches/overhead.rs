//! The share of AWS-LC's own rate that a single caller gets through module and node:
//! `cargo bench -p strongroom-benches --bench overhead`.
//!
//! Words behind `--` choose rows by name.
#![allow(clippy::print_stdout, reason = "its output is the table")]

use std::ptr;

use aws_lc_sys as c;
use cryptoki_sys::{CKM_ECDSA, CKM_RSA_PKCS};
use strongroom_benches::{Peer, Session, interleave, is_wanted};
use strongroom_testkit::Cluster;

const DIGEST: &[u8; 32] = &[1; 32];

/// Calls a function of AWS-LC that returns 1 for success.
macro_rules! call {
    ($name:ident($($argument:expr),*)) => {{
        // SAFETY: The keys in this file are never freed, and each buffer has the length that comes with it.
        let code = unsafe { c::$name($($argument),*) };
        assert_eq!(code, 1, stringify!($name));
    }};
}

fn main() {
    // Such a cluster prepares no keys in the background.
    let cluster = Cluster::builder().secure_password_hashes().durable().start();
    cluster.configure_this_process();
    let peer = Peer::strongroom(&cluster);
    println!("| operation | Strongroom, µs | p10 to p90 | AWS-LC, µs | p10 to p90 | share |");
    println!("|---|---|---|---|---|---|");
    p256(&peer.session());
    rsa(&peer.session());
    for kib in [16, 128, 1024] {
        aes_gcm(&peer.session(), kib);
    }
}

fn p256(session: &Session<'_>) {
    let key = session.p256(false, "e");
    // SAFETY: The function has no preconditions.
    let own = unsafe { c::EC_KEY_new_by_curve_name(c::NID_X9_62_prime256v1) };
    call!(EC_KEY_generate_key(own));
    let mut signature = [0; 64];
    let mut der = [0; 72];
    let mut len = 0;
    row(
        "P-256 sign",
        || _ = session.sign(CKM_ECDSA, key, DIGEST, &mut signature),
        || call!(ECDSA_sign(0, DIGEST.as_ptr(), 32, der.as_mut_ptr(), &raw mut len, own)),
    );
    row(
        "P-256 verify",
        || session.verify(CKM_ECDSA, key, DIGEST, &signature),
        || call!(ECDSA_verify(0, DIGEST.as_ptr(), 32, der.as_ptr(), len as usize, own)),
    );
}

fn rsa(session: &Session<'_>) {
    let key = session.rsa(2048, false, "r");
    // SAFETY: The function has no preconditions.
    let own = unsafe { c::RSA_new() };
    call!(RSA_generate_key_fips(own, 2048, ptr::null_mut()));
    let mut signature = [0; 256];
    let mut direct = [0; 256];
    row(
        "RSA-2048 sign",
        || _ = session.sign(CKM_RSA_PKCS, key, DIGEST, &mut signature),
        || call!(RSA_sign(c::NID_sha256, DIGEST.as_ptr(), 32, direct.as_mut_ptr(), &mut 0, own)),
    );
    row(
        "RSA-2048 verify",
        || session.verify(CKM_RSA_PKCS, key, DIGEST, &signature),
        || call!(RSA_verify(c::NID_sha256, DIGEST.as_ptr(), 32, direct.as_ptr(), 256, own)),
    );
}

fn aes_gcm(session: &Session<'_>, kib: usize) {
    let key = session.aes(false, "a");
    // SAFETY: The key has the given length.
    let own = unsafe { c::EVP_AEAD_CTX_new(c::EVP_aead_aes_256_gcm(), [7; 32].as_ptr(), 32, 16) };
    let len = kib << 10;
    let plain = vec![1; len];
    let mut sealed = vec![0; len + 16];
    let mut direct = sealed.clone();
    let out = direct.as_mut_ptr();
    let iv = DIGEST.as_ptr();
    row(
        &format!("AES-GCM {kib} KiB"),
        || _ = session.encrypt_gcm(key, &plain, &mut sealed),
        || call!(EVP_AEAD_CTX_seal(own, out, &mut 0, len + 16, iv, 12, plain.as_ptr(), len, ptr::null(), 0)),
    );
}

/// Prints the mean and the spread of both, and the share.
fn row(name: &str, mut through_node: impl FnMut(), mut direct: impl FnMut()) {
    // The next row verifies these results.
    through_node();
    direct();
    if !is_wanted(name) {
        return;
    }
    let rounds = interleave([&mut through_node, &mut direct]);
    let share = rounds[1].mean() / rounds[0].mean();
    let [ours, theirs] = rounds.map(|rounds| {
        format!("{:.1} | {:.0} to {:.0}", rounds.mean(), rounds.percentile(10), rounds.percentile(90))
    });
    println!("| {name} | {ours} | {theirs} | {share:.2} |");
}
