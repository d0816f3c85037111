//! What a peer may send, without a fuzzer: the inputs that `fuzz/corpus` keeps, these with some bytes
//! changed, and random ones. Templates and parameters have the same in `pkcs11-shim/src/fuzzing/tests.rs`,
//! since nothing else enters the module there.

#[path = "../../fuzz/targets/aws_requests.rs"]
mod aws_requests;
#[path = "../../fuzz/targets/fault_plans.rs"]
mod fault_plans;
#[path = "../../fuzz/targets/kms_inputs.rs"]
mod kms_inputs;
#[path = "../../fuzz/targets/messages.rs"]
mod messages;
#[path = "../../fuzz/targets/twin_files.rs"]
mod twin_files;
#[path = "../../fuzz/targets/user_files.rs"]
mod user_files;

use std::fs;
use std::path::Path;

use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};

/// Random inputs.
const INPUTS: usize = 100_000;
/// Random fault plans. Each takes longer.
const PLANS: usize = 10_000;
/// Random requests. Each is checked for all operations of the AWS APIs.
const REQUESTS: usize = 3_000;
/// Random tokens. Each is a file.
const TOKENS: usize = 3_000;
/// Random seed files. Many have a key to check.
const SEEDS: usize = 2_000;
/// Random ciphertexts. Each is a call to KMS.
const CIPHERTEXTS: usize = 3_000;

#[test]
fn messages_of_any_bytes_are_decoded_or_refused() {
    replay("wire", INPUTS, messages::wire);
}

#[test]
fn attributes_of_any_bytes_are_decoded_or_refused() {
    replay("attributes", INPUTS, messages::attributes);
}

#[test]
fn fault_plans_of_any_bytes_are_applied_or_refused() {
    replay("plans", PLANS, fault_plans::plan);
}

#[test]
fn requests_of_any_bytes_are_checked_or_refused() {
    replay("requests", REQUESTS, aws_requests::request);
}

#[test]
fn kms_refuses_every_change_of_a_ciphertext() {
    let folder = tempfile::Builder::new().prefix("sr").tempdir().expect("a temporary folder");
    let keys = kms_inputs::Keys::new(&folder.path().join("h"));
    replay("ciphertexts", CIPHERTEXTS, |input| keys.open(input));
}

#[test]
fn policies_of_any_bytes_are_asked_or_refused() {
    replay("policies", PLANS, user_files::policy);
}

#[test]
fn pem_files_of_any_bytes_are_read_or_refused() {
    replay("pem", PLANS, user_files::pem);
}

#[test]
fn seed_files_of_any_bytes_are_read_or_refused() {
    replay("seeds", SEEDS, user_files::seed);
}

#[test]
fn tokens_of_any_bytes_are_opened_or_refused() {
    replay("tokens", TOKENS, user_files::token);
}

#[test]
fn twin_files_of_any_bytes_are_read_or_refused() {
    replay("twins", PLANS, twin_files::file);
}

/// Most changed bytes only break the syntax, so this mixes the lines of plans.
#[test]
fn fault_plans_of_any_lines_are_applied_or_refused() {
    let kept = kept("plans");
    let texts = kept.iter().filter_map(|plan| std::str::from_utf8(plan).ok());
    let lines: Vec<_> = texts.flat_map(str::lines).filter(|line| line.contains('=')).collect();
    let mut random = random();
    for _ in 0..PLANS {
        let mut plan = String::new();
        for _ in 0..random.random_range(1..4) {
            plan.push_str("[[fault]]\n");
            for _ in 0..random.random_range(1..5) {
                plan.extend([lines[random.random_range(0..lines.len())], "\n"]);
            }
        }
        fault_plans::plan(plan.as_bytes());
    }
}

/// The inputs that `fuzz/corpus` keeps for a target.
fn kept(corpus: &str) -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus").join(corpus);
    let kept = fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let kept: Vec<Vec<u8>> = kept
        .map(|entry| fs::read(entry.expect("a file of the corpus").path()).expect("a file of the corpus"))
        .collect();
    assert!(kept.len() > 20, "the corpus {corpus} has {} inputs", kept.len());
    kept
}

/// Random numbers, from `SEED` if it's set.
fn random() -> StdRng {
    StdRng::seed_from_u64(strongroom_tests::seed())
}

fn replay(corpus: &str, inputs: usize, target: impl Fn(&[u8])) {
    let kept = kept(corpus);
    for input in &kept {
        target(input);
    }
    let mut random = random();
    for at in 0..inputs {
        let mut input = if at % 2 == 0 {
            let mut input = vec![0; random.random_range(0..200)];
            random.fill_bytes(&mut input);
            input
        } else {
            kept[random.random_range(0..kept.len())].clone()
        };
        for _ in 0..random.random_range(0..4) {
            let place = random.random_range(0..input.len().max(1));
            if let Some(byte) = input.get_mut(place) {
                *byte = random.random();
            }
        }
        target(&input);
    }
}
