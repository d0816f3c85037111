//! MACs with secret keys: known answers, in one call and in parts of any size.

use strongroom_crypto::{Input, Key, Stream, StreamKind, encrypt, sign, verify};
use strongroom_model::{KeyType, Mechanism, Params, ReturnCode, hex, unhex};

use crate::common::{M, code};
use crate::symmetric::{AES128, BLOCKS, iv, key, with};

/// Compares a MAC with the expected one, in one call and in parts, and checks that wrong ones are refused.
fn mac(key: &Key, mechanism: &Mechanism, message: &[u8], expected: &str) {
    let made = sign(key, mechanism, Input::Message(message)).unwrap();
    assert_eq!(hex(&made), expected, "{mechanism:?} of {} bytes", message.len());
    verify(key, mechanism, Input::Message(message), &made).unwrap();
    let mut wrong = made.to_vec();
    wrong[0] ^= 1;
    assert_eq!(code(verify(key, mechanism, Input::Message(message), &wrong)), ReturnCode::SIGNATURE_INVALID);
    let longer = [&made[..], &[0]].concat();
    assert_eq!(
        code(verify(key, mechanism, Input::Message(message), &longer)),
        ReturnCode::SIGNATURE_LEN_RANGE
    );
    for size in [1, 7, 16, 17] {
        let mut stream = Stream::open(StreamKind::Sign, key, mechanism).unwrap();
        for part in message.chunks(size) {
            assert!(stream.update(part).unwrap().is_empty());
        }
        assert_eq!(stream.finish().unwrap(), made);
    }
}

/// RFC 3566 section 4.
#[test]
fn xcbc_mac() {
    let value = key(KeyType::Aes, &(0..16).collect::<Vec<u8>>());
    for (len, expected) in [
        (0_u8, "75f0251d528ac01c4573dfd584d79f29"),
        (3, "5b376580ae2f19afe7219ceef172756f"),
        (16, "d2a246fa349b68a79998a4394ff7a263"),
        (20, "47f51b4564966215b8985c63055ed308"),
        (32, "f54f0ec8d2b9f3d36807734bd5283fd4"),
        (34, "becbb3bccdb518a30677d5481fb6b4d8"),
    ] {
        let message: Vec<u8> = (0..len).collect();
        mac(&value, &Mechanism::plain(M::AES_XCBC_MAC), &message, expected);
        mac(&value, &Mechanism::plain(M::AES_XCBC_MAC_96), &message, &expected[..24]);
    }
    let longer = key(KeyType::Aes, &[1; 32]);
    let refusal = code(sign(&longer, &Mechanism::plain(M::AES_XCBC_MAC), Input::Message(b"")));
    assert_eq!(refusal, ReturnCode::KEY_SIZE_RANGE);
}

/// NIST SP 800-38B, examples for AES-128 and three-key TDEA; RFC 8439 section 2.5.2; FIPS 113's CBC-MAC by
/// its definition.
#[test]
fn macs() {
    let aes = key(KeyType::Aes, &unhex(AES128));
    let general = |kind, len| with(kind, Params::MacLen(len));
    mac(&aes, &Mechanism::plain(M::AES_CMAC), &unhex(BLOCKS)[..16], "070a16b46b4d4144f79bdd9dd04a287c");
    mac(&aes, &general(M::AES_CMAC_GENERAL, 5), &unhex(BLOCKS)[..16], "070a16b46b");
    let des = key(KeyType::Des3, &unhex("8aa83bf8cbda10620bc1bf19fbb6cd58bc313d4a371ca8b5"));
    mac(&des, &Mechanism::plain(M::DES3_CMAC), b"", "b7a688e122ffaf95");
    mac(&des, &Mechanism::plain(M::DES3_CMAC), &unhex(BLOCKS)[..8], "8e8f293136283797");
    mac(&des, &general(M::DES3_CMAC_GENERAL, 3), b"", "b7a688");
    let poly =
        key(KeyType::Poly1305, &unhex("85d6be7857556d337f4452fe42d506a80103808afb0db2fd4abff6af4149f51b"));
    let message = b"Cryptographic Forum Research Group";
    mac(&poly, &Mechanism::plain(M::POLY1305), message, "a8061dc1305136c6c22b8baf0c0127a9");
    for len in [0, 1, 16, 17, 32, 100, 9000_usize] {
        let message = vec![3; len];
        let mut padded = message.clone();
        padded.resize(len.next_multiple_of(16).max(16), 0);
        let chained = encrypt(&aes, &with(M::AES_CBC, iv(&[0; 16])), &padded).unwrap();
        let whole = hex(&chained[padded.len() - 16..]);
        mac(&aes, &general(M::AES_MAC_GENERAL, 16), &message, &whole);
        mac(&aes, &Mechanism::plain(M::AES_MAC), &message, &whole[..16]);
        padded.truncate(len.next_multiple_of(8).max(8));
        let chained = encrypt(&des, &with(M::DES3_CBC, iv(&[0; 8])), &padded).unwrap();
        let whole = hex(&chained[padded.len() - 8..]);
        mac(&des, &general(M::DES3_MAC_GENERAL, 8), &message, &whole);
        mac(&des, &Mechanism::plain(M::DES3_MAC), &message, &whole[..8]);
    }
    for (value, kind, longest) in [
        (&aes, M::AES_CMAC_GENERAL, 16),
        (&aes, M::AES_MAC_GENERAL, 16),
        (&des, M::DES3_CMAC_GENERAL, 8),
        (&des, M::DES3_MAC_GENERAL, 8),
    ] {
        for params in [Params::None, Params::MacLen(0), Params::MacLen(longest + 1)] {
            let refusal = code(sign(value, &with(kind, params), Input::Message(b"m")));
            assert_eq!(refusal, ReturnCode::MECHANISM_PARAM_INVALID, "{kind}");
        }
    }
}

/// GMAC is the tag of GCM over additional data alone (NIST SP 800-38D).
#[test]
fn gmac() {
    let value = key(KeyType::Aes, &unhex(AES128));
    for (len, iv_len, tag_bits) in [(0, 12, 128), (1, 12, 96), (17, 1, 32), (5000, 60, 104)] {
        let message = vec![4; len];
        let gcm = |aad: &[u8]| Params::Gcm { iv: vec![6; iv_len].into(), aad: aad.into(), tag_bits };
        let tag = encrypt(&value, &with(M::AES_GCM, gcm(&message)), b"").unwrap();
        mac(&value, &with(M::AES_GMAC, gcm(b"")), &message, &hex(&tag));
        let refusal = code(sign(&value, &with(M::AES_GMAC, gcm(b"a")), Input::Message(&message)));
        assert_eq!(refusal, ReturnCode::MECHANISM_PARAM_INVALID);
    }
}
