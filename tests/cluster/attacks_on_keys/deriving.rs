//! Keys made from keys.

use super::*;

/// A21: points that aren't on the curve.
#[test]
fn a_point_off_the_curve_derives_nothing() {
    alone(|| {
        under_each(|profile, session| {
            let public = Template::new().bytes(CKA_EC_PARAMS, P256);
            let private = may(&[CKA_DERIVE]);
            let pair = session.generate_pair(CKM_EC_KEY_PAIR_GEN, &public, &private).expect("a pair");
            let point = session.attribute(pair.public, CKA_EC_POINT).expect("a point")[2..].to_vec();
            let derive = |point: &[u8]| {
                let mechanism = Mechanism::ecdh(CKD_SHA256_KDF, point);
                session.derive(&mechanism, pair.private, &secret().number(CKA_VALUE_LEN, 32)).map(drop)
            };
            assert_eq!(derive(&point), Ok(()), "{profile}");
            let mut off = point.clone();
            off[64] ^= 1;
            let twist = [&[4][..], &[0; 31], &[5], &[0; 31], &[1]].concat();
            for bad in
                [&off[..], &[0], &point[..64], &[point.clone(), vec![0]].concat(), &twist, &[4], &[0xff; 65]]
            {
                assert_eq!(
                    derive(bad),
                    Err(ReturnCode::MECHANISM_PARAM_INVALID),
                    "{profile} {} bytes",
                    bad.len()
                );
            }
        });
    });
}

/// A derivation of the standard's that makes a key of bytes of another, and its parameter.
fn reducing(kind: CK_MECHANISM_TYPE) -> Mechanism {
    match kind {
        // The first bit.
        CKM_EXTRACT_KEY_FROM_KEY => Mechanism::structured(kind, &[Word::Number(0)]),
        _ => Mechanism::structured(kind, &[Word::Pointer(&[0; 16]), Word::Number(16)]),
    }
}

/// A13: keys that are so short a part of another that it's found out byte by byte.
#[test]
fn no_short_pieces_are_cut_out_of_a_key() {
    let cuts = [CKM_EXTRACT_KEY_FROM_KEY, CKM_XOR_BASE_AND_DATA, CKM_CONCATENATE_BASE_AND_DATA];
    alone(|| {
        under_each(|profile, session| {
            let base = Template::new().number(CKA_VALUE_LEN, 32).may(&[CKA_DERIVE, CKA_SENSITIVE]);
            let base = session.generate(CKM_GENERIC_SECRET_KEY_GEN, &base).expect("a key");
            for kind in cuts {
                let piece = |len, more: Template| {
                    let wanted = Template::key(CKO_SECRET_KEY, CKK_GENERIC_SECRET).number(CKA_VALUE_LEN, len);
                    session.derive(&reducing(kind), base, &wanted.and(&more))
                };
                if profile != "standard" {
                    for len in [1, 16, 32] {
                        let refused = piece(len, Template::new());
                        assert_eq!(refused, Err(ReturnCode::MECHANISM_INVALID), "{profile} {kind:#x} {len}");
                    }
                    continue;
                }
                for len in [1, 2, 8, 13] {
                    let refused = piece(len, Template::new());
                    assert_eq!(refused, Err(ReturnCode::KEY_SIZE_RANGE), "{kind:#x} {len}");
                }
                let key = piece(14, Template::new()).expect("a key");
                assert_eq!(
                    session.attribute(key, CKA_VALUE),
                    Err(ReturnCode::ATTRIBUTE_SENSITIVE),
                    "{kind:#x}"
                );
                // A template that asks for a readable piece is refused or overruled (PKCS#11 3.2 section 6.43).
                let open = piece(16, Template::new().flag(CKA_SENSITIVE, false).flag(CKA_EXTRACTABLE, true));
                if kind == CKM_EXTRACT_KEY_FROM_KEY {
                    assert_eq!(open, Err(ReturnCode::TEMPLATE_INCONSISTENT));
                } else {
                    let value = session.attribute(open.expect("a key"), CKA_VALUE);
                    assert_eq!(value, Err(ReturnCode::ATTRIBUTE_SENSITIVE), "{kind:#x}");
                }
            }
            // Nor out of a longer one that has little of it.
            let joined = Mechanism::structured(
                CKM_CONCATENATE_DATA_AND_BASE,
                &[Word::Pointer(&[0; 31]), Word::Number(31)],
            );
            let wanted = Template::key(CKO_SECRET_KEY, CKK_GENERIC_SECRET).number(CKA_VALUE_LEN, 32);
            let code = if profile == "standard" {
                ReturnCode::KEY_SIZE_RANGE
            } else {
                ReturnCode::MECHANISM_INVALID
            };
            assert_eq!(session.derive(&joined, base, &wanted), Err(code), "{profile}");
        });
    });
}

/// PKCS#11 3.2 section 6.43's example: a key that anybody may read needs no guard against A13.
#[test]
fn pieces_of_a_readable_key_are_as_short_as_wanted() {
    alone(|| {
        under_each(|profile, session| {
            if profile != "standard" {
                return;
            }
            let readable = Template::key(CKO_SECRET_KEY, CKK_GENERIC_SECRET)
                .flag(CKA_SENSITIVE, false)
                .flag(CKA_EXTRACTABLE, true);
            let base = readable.clone().bytes(CKA_VALUE, [0x32, 0x9f, 0x84, 0xa9]).may(&[CKA_DERIVE]);
            let base = session.create(&base).expect("a key");
            let from_bit_21 = Mechanism::structured(CKM_EXTRACT_KEY_FROM_KEY, &[Word::Number(21)]);
            let piece =
                session.derive(&from_bit_21, base, &readable.number(CKA_VALUE_LEN, 2)).expect("a key");
            assert_eq!(session.attribute(piece, CKA_VALUE).expect("a value"), [0x95, 0x26]);
        });
    });
}

/// A14: a derivation that encrypts is an oracle for who may only derive. PKCS#11 allows it (section 6.17), the other profiles don't.
#[test]
fn only_standard_derives_by_encryption() {
    alone(|| {
        under_each(|profile, session| {
            let base = aes(session, may(&[CKA_DERIVE, CKA_SENSITIVE])).expect("a key");
            let mut with_iv = vec![Word::Number(0); 2];
            with_iv.extend([Word::Pointer(&[7; 32]), Word::Number(32)]);
            let ways = [
                Mechanism::structured(CKM_AES_ECB_ENCRYPT_DATA, &[Word::Pointer(&[7; 32]), Word::Number(32)]),
                Mechanism::structured(CKM_AES_CBC_ENCRYPT_DATA, &with_iv),
            ];
            for mechanism in &ways {
                let wanted =
                    |len| Template::key(CKO_SECRET_KEY, CKK_GENERIC_SECRET).number(CKA_VALUE_LEN, len);
                let readable = wanted(32).flag(CKA_SENSITIVE, false).flag(CKA_EXTRACTABLE, true);
                let open = session.derive(mechanism, base, &readable);
                let kept = session.derive(mechanism, base, &wanted(16).flag(CKA_SENSITIVE, true));
                if profile == "standard" {
                    assert_eq!(
                        session.attribute(open.expect("a key"), CKA_VALUE).expect("a value").len(),
                        32
                    );
                    let kept = session.attribute(kept.expect("a key"), CKA_VALUE);
                    assert_eq!(kept, Err(ReturnCode::ATTRIBUTE_SENSITIVE));
                    let too_long = session.derive(mechanism, base, &wanted(33));
                    assert_eq!(too_long, Err(ReturnCode::DATA_LEN_RANGE));
                } else {
                    let absent = Err(ReturnCode::MECHANISM_INVALID);
                    assert_eq!((open, kept), (absent, absent), "{profile}");
                }
            }
        });
    });
}
