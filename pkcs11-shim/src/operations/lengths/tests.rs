use strongroom_model::algorithm_sizes::DES_BLOCK;
use strongroom_model::{Handle, KeyType, MECHANISMS, ObjectClass, Tls, Usage};

use super::*;

const ENCRYPT: Direction = Direction::Encrypt;
const DECRYPT: Direction = Direction::Decrypt;
const STREAMED: [CipherLengths; 9] = [
    CipherLengths::Blocks(AES_BLOCK),
    CipherLengths::Padded(AES_BLOCK),
    CipherLengths::Blocks(DES_BLOCK),
    CipherLengths::Padded(DES_BLOCK),
    CipherLengths::Bytes,
    CipherLengths::Stealing { held: AES_BLOCK },
    CipherLengths::Stealing { held: AES_BLOCK + 1 },
    CipherLengths::Gcm { tag: 16 },
    CipherLengths::BufferedAead { tag: 12, declared_len: None },
];

fn key(key_type: KeyType, size: u32) -> ObjectInfo {
    ObjectInfo {
        handle: Handle(1),
        class: ObjectClass::PrivateKey,
        key_type: Some(key_type),
        size,
        usage: Usage::default(),
        token: true,
        private: true,
        always_authenticate: false,
        allowed_mechanisms: Vec::new(),
        subprime_bits: 0,
    }
}

fn exact(size: Result<OutputLen>) -> usize {
    let size = size.unwrap();
    assert!(size.exact);
    size.max
}

#[test]
fn signatures_are_as_long_as_the_key_says() {
    let rsa = |bits| signature_len(Algorithm::RsaPss, &key(KeyType::Rsa, bits)).unwrap();
    assert_eq!([rsa(1024), rsa(2048), rsa(2049)], [128, 256, 257]);
    let ec = |bits| signature_len(Algorithm::Ecdsa, &key(KeyType::Ec, bits)).unwrap();
    assert_eq!([ec(224), ec(256), ec(384), ec(521)], [56, 64, 96, 132]);
    let eddsa = |bits| signature_len(Algorithm::Eddsa, &key(KeyType::EcEdwards, bits)).unwrap();
    assert_eq!([eddsa(255), eddsa(448)], [64, 114]);
    let mac = |kind: MechanismType, params| kind.spec().unwrap().mac_len(&params).unwrap();
    assert_eq!(mac(MechanismType::AES_CMAC, Params::None), 16);
    assert_eq!(mac(MechanismType::SHA384_HMAC, Params::None), 48);
    assert_eq!(mac(MechanismType::SHA384_HMAC_GENERAL, Params::MacLen(7)), 7);
    assert!(signature_len(Algorithm::AesCbc, &key(KeyType::Aes, 32)).is_err());
}

#[test]
fn every_mechanism_has_an_output_length() {
    for row in MECHANISMS {
        let params = match row.algorithm {
            Algorithm::AesCtr => Params::Ctr { bits: 128, block: [0; 16] },
            Algorithm::ChaCha20 => Params::ChaCha20 { counter: 0, nonce: [1; 12].into() },
            Algorithm::AesCcm => {
                Params::Ccm { data_len: 0, nonce: [1; 13].into(), aad: [].into(), mac_len: 8 }
            }
            Algorithm::AesGcm => Params::Gcm { iv: [1].into(), aad: [].into(), tag_bits: 96 },
            Algorithm::TlsMac => Params::Tls(Tls::Finished { hash: None, len: 12, server: false }),
            Algorithm::RsaOaep => Params::Oaep {
                hash: strongroom_model::Hash::Sha256,
                mgf: strongroom_model::Hash::Sha1,
                label: [].into(),
            },
            _ => Params::None,
        };
        let mechanism = Mechanism { kind: row.kind, params };
        // The size of these is the number of their parameter set.
        let key = match row.key_type {
            Some(kind @ (KeyType::MlDsa | KeyType::SlhDsa)) => key(kind, 1),
            _ => key(KeyType::Rsa, 2048),
        };
        if row.purposes.contains(strongroom_model::ck::CKF_ENCRYPT) {
            assert!(CipherLengths::new(&mechanism, row.algorithm, &key).is_ok(), "{}", row.name);
        }
        if row.purposes.contains(strongroom_model::ck::CKF_SIGN) {
            let mac = row.mac_len(&mechanism.params);
            assert!(mac.is_some() || signature_len(row.algorithm, &key).is_ok(), "{}", row.name);
        }
    }
}

#[test]
fn rsa_leaves_room_for_its_padding() {
    let pkcs1 = CipherLengths::Rsa { modulus: 256, overhead: 11 };
    assert_eq!(exact(pkcs1.single_part_len(ENCRYPT, 245)), 256);
    assert_eq!(pkcs1.single_part_len(ENCRYPT, 246).unwrap_err().code, ReturnCode::DATA_LEN_RANGE);
    assert_eq!(pkcs1.single_part_len(DECRYPT, 256).unwrap(), OutputLen::at_most(245));
    assert_eq!(pkcs1.single_part_len(DECRYPT, 255).unwrap_err().code, ReturnCode::ENCRYPTED_DATA_LEN_RANGE);
    let raw = CipherLengths::Rsa { modulus: 256, overhead: 0 };
    assert_eq!(exact(raw.single_part_len(DECRYPT, 256)), 256);
    // A key too small for its padding takes nothing, and says so without arithmetic going wrong.
    assert!(CipherLengths::Rsa { modulus: 128, overhead: 130 }.single_part_len(ENCRYPT, 0).is_err());
    assert_eq!(
        CipherLengths::Rsa { modulus: 128, overhead: 130 }.single_part_len(DECRYPT, 128).unwrap().max,
        0
    );
}

#[test]
fn lengths_of_secret_key_ciphers() {
    assert_eq!(exact(CipherLengths::Padded(AES_BLOCK).single_part_len(ENCRYPT, 0)), 16);
    assert_eq!(exact(CipherLengths::Padded(AES_BLOCK).single_part_len(ENCRYPT, 16)), 32);
    assert_eq!(
        CipherLengths::Padded(AES_BLOCK).single_part_len(DECRYPT, 32).unwrap(),
        OutputLen::at_most(32)
    );
    assert!(CipherLengths::Padded(AES_BLOCK).single_part_len(DECRYPT, 0).is_err());
    assert!(CipherLengths::Blocks(AES_BLOCK).single_part_len(ENCRYPT, 17).is_err());
    assert_eq!(exact(CipherLengths::Gcm { tag: 12 }.single_part_len(DECRYPT, 12)), 0);
    assert!(CipherLengths::Gcm { tag: 16 }.single_part_len(DECRYPT, 15).is_err());
    assert_eq!(exact(CipherLengths::KeyWrap.single_part_len(ENCRYPT, 16)), 24);
    assert!(CipherLengths::KeyWrap.single_part_len(ENCRYPT, 8).is_err());
    assert_eq!(exact(CipherLengths::KeyWrapPad.single_part_len(ENCRYPT, 1)), 16);
    assert_eq!(exact(CipherLengths::KeyWrapPad.single_part_len(ENCRYPT, 17)), 32);
    assert_eq!(CipherLengths::KeyWrapPad.single_part_len(DECRYPT, 16).unwrap(), OutputLen::at_most(8));
}

#[test]
fn absurd_lengths_are_refused() {
    for cipher in [
        CipherLengths::Padded(AES_BLOCK),
        CipherLengths::Bytes,
        CipherLengths::KeyWrapPad,
        CipherLengths::Gcm { tag: 16 },
    ] {
        assert!(cipher.single_part_len(ENCRYPT, usize::MAX).is_err());
    }
    assert!(CipherLengths::Bytes.final_len(ENCRYPT, u64::MAX).is_err());
}

#[test]
fn parts_and_the_last_one_add_up_to_the_whole() {
    for cipher in STREAMED {
        for direction in [ENCRYPT, DECRYPT] {
            for step in [1, 3, 15, 16, 17, 40] {
                let (mut given, mut total) = (0, 0_u64);
                for _ in 0..20 {
                    given += cipher.update_len(direction, total, step);
                    total += step as u64;
                    let Ok(whole) = cipher.single_part_len(direction, total as usize) else { continue };
                    assert_eq!(given + cipher.final_len(direction, total).unwrap().max, whole.max);
                }
            }
        }
    }
}

#[test]
fn decryption_with_padding_holds_back_a_block() {
    assert_eq!(CipherLengths::Padded(AES_BLOCK).update_len(DECRYPT, 0, 16), 0);
    assert_eq!(CipherLengths::Padded(AES_BLOCK).update_len(DECRYPT, 16, 15), 0);
    assert_eq!(CipherLengths::Padded(AES_BLOCK).update_len(DECRYPT, 16, 16), 16);
    assert_eq!(CipherLengths::Padded(AES_BLOCK).update_len(DECRYPT, 0, 32), 16);
    assert_eq!(CipherLengths::Padded(AES_BLOCK).final_len(DECRYPT, 32).unwrap(), OutputLen::at_most(16));
    assert_eq!(CipherLengths::Gcm { tag: 16 }.update_len(DECRYPT, 0, 100), 0);
    assert_eq!(exact(CipherLengths::Gcm { tag: 16 }.final_len(DECRYPT, 100)), 84);
}
