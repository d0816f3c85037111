use strongroom_crypto::{Input, Key, from_pkcs8, from_public_key_info, sign, to_pkcs8, verify};
use strongroom_model::{Attributes, KeyType, Mechanism, ObjectClass, ReturnCode};

use crate::common::{A, CURVES, M, RSA, TestFolder, code, ec_pair};

fn import(der: &[u8]) -> Key {
    let (key_type, attributes) = from_pkcs8(der).unwrap();
    Key::from_attributes(ObjectClass::PrivateKey, key_type, &attributes).unwrap()
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs openssl")]
fn keys_that_openssl_made_come_in_and_go_out_unchanged() {
    let folder = TestFolder::new();
    for (name, ..) in CURVES {
        let option = format!("ec_paramgen_curve:{name}");
        let der = folder.openssl(&["genpkey", "-algorithm", "EC", "-pkeyopt", &option, "-outform", "DER"]);
        let der = pkcs8(&folder, &der);
        assert_eq!(from_pkcs8(&der).unwrap().0, KeyType::Ec);
        assert_eq!(to_pkcs8(&import(&der)).unwrap()[..], der[..], "{name}");
    }
    for bits in ["1024", "2048", "3000"] {
        let option = format!("rsa_keygen_bits:{bits}");
        let der = folder.openssl(&["genpkey", "-algorithm", "RSA", "-pkeyopt", &option, "-outform", "DER"]);
        let der = pkcs8(&folder, &der);
        let (key_type, attributes) = from_pkcs8(&der).unwrap();
        assert_eq!((key_type, attributes.len()), (KeyType::Rsa, 8));
        let key = import(&der);
        assert_eq!(key.size().to_string(), bits);
        assert_eq!(to_pkcs8(&key).unwrap()[..], der[..]);
    }
}

/// OpenSSL's DER output of a private key depends on its version; this is PKCS#8 in all of them.
fn pkcs8(folder: &TestFolder, der: &[u8]) -> Vec<u8> {
    folder.put("made.der", der);
    folder.openssl(&["pkcs8", "-topk8", "-nocrypt", "-inform", "DER", "-in", "made.der", "-outform", "DER"])
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs openssl")]
fn generated_pkcs8_is_read_by_openssl_and_rustcrypto() {
    let folder = TestFolder::new();
    let check = |key: &Key| {
        folder.put("key.der", &to_pkcs8(key).unwrap());
        folder.openssl(&["pkey", "-in", "key.der", "-inform", "DER", "-check", "-noout"]);
    };
    check(&RSA.key);
    for (_, params, _) in CURVES {
        check(&ec_pair(params).key);
    }
    let pair = ec_pair(CURVES[1].1);
    let theirs: p256::SecretKey =
        p256::pkcs8::DecodePrivateKey::from_pkcs8_der(&to_pkcs8(&pair.key).unwrap()).unwrap();
    assert_eq!(theirs.to_bytes()[..], *pair.private.bytes(A::VALUE).unwrap());
    assert_eq!(code(to_pkcs8(&pair.public_key)), ReturnCode::KEY_NOT_WRAPPABLE);
    assert_eq!(code(to_pkcs8(&RSA.public_key)), ReturnCode::KEY_NOT_WRAPPABLE);
}

/// P-256 keys with parts that OpenSSL and other programs omit, repeat or encode wrongly.
fn ec_der(value: &[u8], inner_params: bool, public: Option<&[u8]>) -> Vec<u8> {
    let tlv = |tag: u8, value: &[u8]| {
        let head =
            if value.len() < 128 { vec![tag, value.len() as u8] } else { vec![tag, 0x81, value.len() as u8] };
        [&head[..], value].concat()
    };
    let mut key = [tlv(2, &[1]), tlv(4, value)].concat();
    if inner_params {
        key.extend(tlv(0xa0, CURVES[1].1));
    }
    if let Some(public) = public {
        key.extend(tlv(0xa1, &tlv(3, &[&[0], public].concat())));
    }
    let id_ec_public_key = [0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01];
    let algorithm = tlv(0x30, &[&id_ec_public_key, CURVES[1].1].concat());
    tlv(0x30, &[tlv(2, &[0]), algorithm, tlv(4, &tlv(0x30, &key))].concat())
}

#[test]
fn an_ec_key_may_come_without_public_point_and_with_inner_parameters() {
    let pair = ec_pair(CURVES[1].1);
    let value = pair.private.bytes(A::VALUE).unwrap();
    let point = &pair.public.bytes(A::EC_POINT).unwrap()[2..];
    let usual = to_pkcs8(&pair.key).unwrap();
    assert_eq!(ec_der(value, false, Some(point)), usual[..]);
    for der in [ec_der(value, false, None), ec_der(value, true, None), ec_der(value, true, Some(point))] {
        let key = import(&der);
        assert_eq!(to_pkcs8(&key).unwrap(), usual);
        let mechanism = Mechanism::plain(M::ECDSA_SHA256);
        let signature = sign(&key, &mechanism, Input::Message(b"m")).unwrap();
        verify(&pair.public_key, &mechanism, Input::Message(b"m"), &signature).unwrap();
    }
    // Some programs write the value as a number, with a leading zero or without its leading zeros.
    let (_, attributes) = from_pkcs8(&ec_der(&[1], false, None)).unwrap();
    assert_eq!(attributes.bytes(A::VALUE), Some(&[vec![0; 31], vec![1]].concat()[..]));
    assert_eq!(to_pkcs8(&import(&ec_der(&[&[0], value].concat(), false, None))).unwrap(), usual);
}

#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs openssl")]
fn malformed_pkcs8_is_refused() {
    let refused =
        |der: &[u8], what: &str| assert_eq!(code(from_pkcs8(der)), ReturnCode::WRAPPED_KEY_INVALID, "{what}");
    let pair = ec_pair(CURVES[1].1);
    let value = pair.private.bytes(A::VALUE).unwrap();
    let another = ec_pair(CURVES[1].1);
    let point = &another.public.bytes(A::EC_POINT).unwrap()[2..];
    refused(&ec_der(value, false, Some(point)), "the point of another key");
    refused(&ec_der(value, false, Some(&[4; 65])), "a point off the curve");
    refused(&ec_der(value, false, Some(&[])), "no point");
    refused(&ec_der(&[], false, None), "no value");
    refused(&ec_der(&[0; 32], false, None), "value 0");
    refused(&ec_der(&[0xff; 32], false, None), "a value beyond the order");
    refused(&[], "nothing");
    refused(&[0x30, 0x84, 0xff, 0xff, 0xff, 0xff], "a length beyond all bounds");

    for key in [&RSA.key, &pair.key] {
        let der = to_pkcs8(key).unwrap();
        refused(&[&der[..], &[0, 1]].concat(), "something behind it");
        refused(&[&der[..], &[0; 16]].concat(), "a block of zeros behind it");
        assert_eq!(code(from_pkcs8(&[&der[..], &[0; 15]].concat())), ReturnCode::OK, "a filled block");
        refused(&[&der[..], &der[..]].concat(), "two keys");
        for len in (0..der.len()).step_by(7) {
            refused(&der[..len], "a part");
        }
    }
    let folder = TestFolder::new();
    // The OID of Ed25519, and one that no algorithm has.
    let mut other = folder.openssl(&["genpkey", "-algorithm", "ED25519", "-outform", "DER"]);
    let oid = other.windows(3).position(|bytes| bytes == [0x2b, 0x65, 0x70]).unwrap();
    other[oid + 2] = 0x7f;
    refused(&other, "another algorithm");
    let curve =
        ["genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:prime192v2", "-outform", "DER"];
    refused(&pkcs8(&folder, &folder.openssl(&curve)), "another curve");
    let small = ["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:512", "-outform", "DER"];
    refused(&pkcs8(&folder, &folder.openssl(&small)), "an RSA key of 512 bits");
    let primes = [
        "genpkey",
        "-algorithm",
        "RSA",
        "-pkeyopt",
        "rsa_keygen_bits:2048",
        "-pkeyopt",
        "rsa_keygen_primes:3",
        "-outform",
        "DER",
    ];
    refused(&pkcs8(&folder, &folder.openssl(&primes)), "an RSA key of three primes");
}

/// X9.62 `ECParameters` in a private key, in a public one and in `CKA_EC_PARAMS`.
#[test]
#[cfg_attr(not(feature = "external-tools"), ignore = "needs openssl")]
fn a_curve_may_be_written_as_its_numbers() {
    let folder = TestFolder::new();
    for name in ["secp224r1", "prime256v1", "secp521r1", "secp256k1", "prime192v1", "brainpoolP256t1"] {
        for form in ["uncompressed", "compressed"] {
            let curve = format!("ec_paramgen_curve:{name}");
            let options = ["genpkey", "-algorithm", "EC", "-pkeyopt", &curve, "-out", "key.pem"];
            folder.openssl(&options);
            let explicit =
                ["-in", "key.pem", "-param_enc", "explicit", "-conv_form", form, "-outform", "DER"];
            let private = folder.openssl(&[&["ec"], &explicit[..], &["-out", "key.der"]].concat());
            assert!(private.is_empty());
            let pkcs8 =
                ["pkcs8", "-topk8", "-nocrypt", "-inform", "DER", "-in", "key.der", "-outform", "DER"];
            let key = import(&folder.openssl(&pkcs8));
            let public = folder.openssl(&[&["ec", "-pubout"], &explicit[..]].concat());
            let (key_type, mut attributes) = from_public_key_info(&public).unwrap();
            assert_eq!(key_type, KeyType::Ec);
            let named = key.public_key_info().unwrap();
            let of = |attributes: &Attributes| {
                Key::from_attributes(ObjectClass::PublicKey, KeyType::Ec, attributes)
            };
            assert_eq!(of(&attributes).unwrap().public_key_info().unwrap(), named, "{name}");
            let numbers =
                ["ecparam", "-name", name, "-param_enc", "explicit", "-conv_form", form, "-outform", "DER"];
            let mut numbers = folder.openssl(&numbers);
            attributes.set(A::EC_PARAMS, numbers.clone());
            assert_eq!(of(&attributes).unwrap().public_key_info().unwrap(), named, "{name}");
            // The curve with another order or generator is none that is known.
            *numbers.last_mut().unwrap() ^= 2;
            let at = numbers.len() - 20;
            numbers[at] ^= 1;
            attributes.set(A::EC_PARAMS, numbers);
            assert_eq!(code(of(&attributes)), ReturnCode::DOMAIN_PARAMS_INVALID, "{name}");
        }
    }
}

#[test]
fn a_changed_key_never_becomes_another() {
    for key in [&RSA.key, &ec_pair(CURVES[1].1).key] {
        let der = to_pkcs8(key).unwrap();
        let mut accepted = 0;
        for at in 0..der.len() {
            let mut changed = der.to_vec();
            changed[at] ^= 0x20;
            if let Ok((key_type, attributes)) = from_pkcs8(&changed) {
                let again = Key::from_attributes(ObjectClass::PrivateKey, key_type, &attributes).unwrap();
                // The encoding has public point or redundant numbers, so that a change shows.
                assert_eq!(to_pkcs8(&again).unwrap()[..], der[..], "byte {at}");
                accepted += 1;
            }
        }
        assert!(accepted <= 2, "{accepted} changes were overlooked");
    }
}
