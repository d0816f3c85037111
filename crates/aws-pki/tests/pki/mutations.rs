//! Changed inputs are read or refused. `SEED` chooses other changes.

use std::path::Path;
use std::{env, fs};

use der::{Any, Decode};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use strongroom_aws_pki::{AuthorityType, PkiError, Summary};
use strongroom_crypto::x509::{PemKind, from_pem};

use crate::authority::{Authority, extensions, parts};
use crate::ca_inputs;
use crate::encoding::*;

fn random() -> StdRng {
    let seed = env::var("SEED").map_or(1, |seed| seed.parse().expect("SEED is a number"));
    eprintln!("SEED={seed}");
    StdRng::seed_from_u64(seed)
}

fn changed(bytes: &[u8], random: &mut StdRng) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let at = random.random_range(0..bytes.len());
    match random.random_range(0..10) {
        0 => bytes.truncate(at),
        1..5 => bytes[at] ^= 1 << random.random_range(0..8),
        _ => bytes[at] ^= random.random_range(1..=255),
    }
    bytes
}

#[test]
fn the_fuzz_target_reads_or_refuses_its_corpus_with_changes() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus/certificates");
    let mut paths: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(paths.len() > 10);
    let mut random = random();
    for input in paths.iter().map(|path| fs::read(path).unwrap()) {
        assert!(ca_inputs::read(&input), "nothing reads {input:?}");
        for _ in 0..100 {
            ca_inputs::read(&changed(&input, &mut random));
        }
    }
}

/// The CSRs are signed after the change, so that they reach the checks behind the signature.
#[test]
fn no_change_of_a_csr_gives_a_leaf_the_rights_of_an_authority() {
    let (root, signer, mut random) = (Authority::root(), Signer::new(), random());
    let names = [dns("a.example"), tlv(0x87, [192, 0, 2, 1]), tlv(0xa4, name("O=a"))].concat();
    let wanted = [of_authority(Some(1)), san(&names), extension(KEY_USAGE, true, &[3, 2, 1, 6])];
    let info = signer.request_info(&name("O=Example/CN=www"), &[&wanted.concat()]);
    let order = json!({"Template": "BlankEndEntityCertificate_CSRPassthrough"});
    let leaf = extension(BASIC, false, &seq(&[]));
    assert!(
        extensions(&root.issue(&csr_pem(&signer.signed(&info)), &order).unwrap()).contains_key(KEY_USAGE)
    );
    let mut issued = 0;
    for _ in 0..500 {
        match root.issue(&csr_pem(&signer.signed(&changed(&info, &mut random))), &order) {
            Ok(certificate) => {
                Summary::of(&certificate).unwrap();
                let mut all = parts(Any::from_der(&parts(&parts(&certificate)[0])[7]).unwrap().value());
                all.retain(|extension| parts(extension)[0] == oid(BASIC));
                assert_eq!(all, std::slice::from_ref(&leaf));
                issued += 1;
            }
            Err(refusal) => assert!(matches!(refusal, PkiError::MalformedCsr(_)), "{refusal:?}"),
        }
    }
    // About one change in six leaves a valid CSR.
    assert!(issued >= 40, "only {issued} certificates were issued and checked");
}

#[test]
fn every_change_of_a_chain_is_refused() {
    let (authority, basic, mut random) =
        (Authority::pending(AuthorityType::Subordinate), of_authority(None), random());
    let root = Outside::root(&[&basic]);
    let own = root.issue(&name("CN=own"), &authority.signer.info, &[&basic]);
    authority.import(&own, Some(&root.chain)).unwrap();
    let mut change = |text: &str| pem(&changed(&from_pem(PemKind::Certificate, text).unwrap(), &mut random));
    for _ in 0..200 {
        for (own, chain) in [(&change(&own), &root.chain), (&own, &change(&root.chain))] {
            let refusal = authority.import(own, Some(chain)).unwrap_err();
            assert!(!matches!(refusal, PkiError::Internal(_)), "{refusal:?}");
        }
    }
}
