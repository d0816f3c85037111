//! Calls that fail, and the state of the operation after that.

use cryptoki_sys::{CK_MECHANISM, CKM_SHA256};
use strongroom_model::{AttributeType, Attributes, Function, Handle, Hash, MechanismType, Params, Value, ck};
use strongroom_wire::StreamKind;

use super::super::checked_key::Purpose;
use super::super::cipher::CipherOperation;
use super::super::digest::DigestOperation;
use super::super::lengths::Direction;
use super::super::recovery::RecoveryOperation;
use super::super::signature::SignatureOperation;
use super::super::{Operations, init_operation};
use super::world::{Buffer, World, input, mechanism, plain};
use super::*;
use crate::abi::{OutBytes, RawMechanism};

fn init(world: &World, kind: StreamKind, how: ParsedMechanism, key: Handle) -> ReturnCode {
    match kind {
        StreamKind::Encrypt => code(CipherOperation::new(world, Direction::Encrypt, how, key)),
        StreamKind::Decrypt => code(CipherOperation::new(world, Direction::Decrypt, how, key)),
        StreamKind::Sign | StreamKind::Verify => code(SignatureOperation::new(world, kind, how, key)),
    }
}

#[test]
fn an_init_refuses_what_the_key_cannot_do() {
    let world = World::new();
    let (public, private) = world.rsa();
    let (_, ec) = world.p256();
    let (aes, secret) = (world.aes(), world.secret());
    let iv = mechanism(MechanismType::AES_CBC, Params::Iv([0; 16].into()));
    let sha256_rsa = plain(MechanismType::SHA256_RSA_PKCS);
    let cases = [
        (StreamKind::Sign, sha256_rsa.clone(), private, ReturnCode::OK),
        (StreamKind::Sign, sha256_rsa.clone(), ec, ReturnCode::KEY_TYPE_INCONSISTENT),
        (StreamKind::Sign, sha256_rsa.clone(), public, ReturnCode::KEY_FUNCTION_NOT_PERMITTED),
        (StreamKind::Verify, sha256_rsa.clone(), private, ReturnCode::KEY_FUNCTION_NOT_PERMITTED),
        (StreamKind::Sign, sha256_rsa.clone(), Handle(0), ReturnCode::KEY_HANDLE_INVALID),
        (StreamKind::Sign, sha256_rsa.clone(), Handle(u64::MAX), ReturnCode::KEY_HANDLE_INVALID),
        (StreamKind::Decrypt, sha256_rsa, private, ReturnCode::MECHANISM_INVALID),
        (StreamKind::Sign, iv.clone(), aes, ReturnCode::MECHANISM_INVALID),
        (StreamKind::Encrypt, iv.clone(), secret, ReturnCode::KEY_TYPE_INCONSISTENT),
        (StreamKind::Encrypt, iv, aes, ReturnCode::OK),
        (StreamKind::Sign, plain(MechanismType::SHA256), secret, ReturnCode::MECHANISM_INVALID),
    ];
    for (kind, how, key, expected) in cases {
        assert_eq!(init(&world, kind, how.clone(), key), expected, "{kind:?} {how:?}");
    }
}

#[test]
fn an_init_refuses_what_does_not_fit_the_keys_size() {
    let world = World::new();
    // 1,024 bits.
    let (public, private) = world.rsa();
    let (aes, invalid) = (world.aes(), ReturnCode::MECHANISM_PARAM_INVALID);
    let pss =
        |hash: Hash, salt| mechanism(MechanismType::RSA_PKCS_PSS, Params::Pss { hash, mgf: hash, salt });
    let oaep = |hash: Hash| {
        mechanism(MechanismType::RSA_PKCS_OAEP, Params::Oaep { hash, mgf: hash, label: [].into() })
    };
    let cases = [
        (StreamKind::Sign, pss(Hash::Sha256, 94), private, ReturnCode::OK),
        (StreamKind::Sign, pss(Hash::Sha256, 95), private, invalid),
        (StreamKind::Verify, pss(Hash::Sha512, 63), public, invalid),
        (StreamKind::Encrypt, oaep(Hash::Sha384), public, ReturnCode::OK),
        (StreamKind::Encrypt, oaep(Hash::Sha512), public, ReturnCode::KEY_SIZE_RANGE),
        (StreamKind::Sign, plain(MechanismType::AES_XCBC_MAC), aes, ReturnCode::KEY_SIZE_RANGE),
    ];
    for (kind, how, key, expected) in cases {
        assert_eq!(init(&world, kind, how.clone(), key), expected, "{kind:?} {how:?}");
    }
}

/// What the call would refuse, a query of its length refuses, too.
#[test]
fn a_query_answers_as_the_call() {
    let world = World::new();
    let (_, private) = world.rsa();
    let pss = Params::Pss { hash: Hash::Sha256, mgf: Hash::Sha256, salt: 32 };
    for (how, len, expected) in [
        (plain(MechanismType::RSA_PKCS), 117, ReturnCode::OK),
        (plain(MechanismType::RSA_PKCS), 118, ReturnCode::DATA_LEN_RANGE),
        (plain(MechanismType::RSA_X_509), 129, ReturnCode::DATA_LEN_RANGE),
        (mechanism(MechanismType::RSA_PKCS_PSS, pss), 31, ReturnCode::DATA_LEN_RANGE),
        // Some applications ask without data.
        (plain(MechanismType::RSA_PKCS), 0, ReturnCode::OK),
    ] {
        let mut query = Buffer::question();
        let mut run = Run::new(
            &world,
            SignatureOperation::new(&world, StreamKind::Sign, how.clone(), private).unwrap(),
        );
        let said = run.step(|running, nodes| running.sign(nodes, input(&vec![1; len]), &query.out()));
        assert_eq!(code(said), expected, "{how:?} {len}");
    }
    // Two blocks are left.
    let ctr = mechanism(MechanismType::AES_CTR, Params::Ctr { bits: 8, block: [0xfe; 16] });
    let ccm = Params::Ccm { data_len: 16, nonce: [1; 12].into(), aad: [].into(), mac_len: 16 };
    let ccm = mechanism(MechanismType::AES_CCM, ccm);
    for (how, len, expected) in [
        (&ccm, 16, ReturnCode::OK),
        (&ccm, 17, ReturnCode::DATA_LEN_RANGE),
        (&ctr, 32, ReturnCode::OK),
        (&ctr, 33, ReturnCode::DATA_LEN_RANGE),
    ] {
        let mut query = Buffer::question();
        let encrypt = CipherOperation::new(&world, Direction::Encrypt, how.clone(), world.aes()).unwrap();
        let said = Run::new(&world, encrypt)
            .step(|running, nodes| running.single_part(nodes, input(&vec![1; len]), &query.out()));
        assert_eq!(code(said), expected, "{how:?} {len}");
    }
}

#[test]
fn an_init_obeys_usage_and_allowed_mechanisms() {
    let world = World::new();
    let template = || Attributes::new().with(AttributeType::VALUE_LEN, 16);
    let only_ecb = Value::Mechanisms(vec![MechanismType::AES_ECB.0]);
    let mute = world.make(MechanismType::AES_KEY_GEN, template().with(AttributeType::ENCRYPT, false));
    let bound =
        world.make(MechanismType::AES_KEY_GEN, template().with(AttributeType::ALLOWED_MECHANISMS, only_ecb));
    let ecb = || plain(MechanismType::AES_ECB);
    assert_eq!(init(&world, StreamKind::Encrypt, ecb(), mute), ReturnCode::KEY_FUNCTION_NOT_PERMITTED);
    assert_eq!(init(&world, StreamKind::Decrypt, ecb(), mute), ReturnCode::OK);
    assert_eq!(init(&world, StreamKind::Encrypt, ecb(), bound), ReturnCode::OK);
    let cmac = plain(MechanismType::AES_CMAC);
    assert_eq!(init(&world, StreamKind::Sign, cmac, bound), ReturnCode::MECHANISM_INVALID);
}

#[test]
fn a_key_for_one_hmac_serves_no_other() {
    let world = World::new();
    let template = Attributes::new()
        .with(AttributeType::VALUE_LEN, 32)
        .with(AttributeType::KEY_TYPE, ck::CKK_SHA256_HMAC);
    let key = world.make(MechanismType::GENERIC_SECRET_KEY_GEN, template);
    let sign = |kind| init(&world, StreamKind::Sign, plain(kind), key);
    assert_eq!(sign(MechanismType::SHA256_HMAC), ReturnCode::OK);
    assert_eq!(sign(MechanismType::SHA512_HMAC), ReturnCode::KEY_TYPE_INCONSISTENT);
}

/// Not only the call that would return a signature fails (PKCS#11 3.2, section 4.10).
#[test]
fn each_call_that_uses_a_key_needs_the_login_that_the_key_wants() {
    let world = World::new();
    let usages = [AttributeType::SIGN, AttributeType::SIGN_RECOVER, AttributeType::DECRYPT];
    let private = usages.into_iter().fold(Attributes::new(), |template, usage| template.with(usage, true));
    let private = private.with(AttributeType::PRIVATE, true).with(AttributeType::ALWAYS_AUTHENTICATE, true);
    let public = Attributes::new().with(AttributeType::MODULUS_BITS, 1024);
    let key = world.pair(MechanismType::RSA_PKCS_KEY_PAIR_GEN, public, private).1;
    let sign = |call: &dyn Fn(&mut SignatureOperation, &OutBytes) -> Result<Progress>| {
        let how = plain(MechanismType::SHA256_RSA_PKCS);
        let mut signing = SignatureOperation::new(&world, StreamKind::Sign, how, key).unwrap();
        code(call(&mut signing, &Buffer::question().out()))
    };
    let decrypt = |call: &dyn Fn(&mut CipherOperation, &OutBytes) -> Result<Progress>| {
        let how = plain(MechanismType::RSA_PKCS);
        let mut cipher = CipherOperation::new(&world, Direction::Decrypt, how, key).unwrap();
        code(call(&mut cipher, &Buffer::question().out()))
    };
    let recover = || {
        let how = plain(MechanismType::RSA_PKCS);
        let mut signing = RecoveryOperation::new(&world, Purpose::SignRecover, how, key).unwrap();
        code(signing.sign(&world, input(b"data"), &Buffer::question().out()))
    };
    let uses = || {
        [
            sign(&|signing, out| signing.sign(&world, input(b"data"), out)),
            sign(&|signing, _| signing.update(&world, input(b"data"))),
            sign(&|signing, out| signing.sign_final(&world, out)),
            decrypt(&|cipher, out| cipher.single_part(&world, input(&[1; 128]), out)),
            decrypt(&|cipher, out| cipher.update(&world, input(&[1; 128]), out)),
            recover(),
        ]
    };
    assert_eq!(uses(), [ReturnCode::USER_NOT_LOGGED_IN; 6]);
    world.authenticate_for(key);
    assert_eq!(uses(), [ReturnCode::OK; 6]);
}

#[test]
fn an_error_ends_the_operation() {
    let world = World::new();
    let aes = world.aes();
    let ecb =
        || CipherOperation::new(&world, Direction::Encrypt, plain(MechanismType::AES_ECB), aes).unwrap();
    let mut room = Buffer::of(100);

    let mut run = Run::new(&world, ecb());
    let odd = run.step(|running, nodes| running.single_part(nodes, input(b"odd"), &room.out()));
    assert_eq!(code(odd), ReturnCode::DATA_LEN_RANGE);
    assert!(run.is_over());

    let mut run = Run::new(&world, ecb());
    run.step(|running, nodes| running.update(nodes, input(b"odd"), &room.out())).unwrap();
    assert_eq!(
        code(run.step(|running, nodes| running.finalize(nodes, &room.out()))),
        ReturnCode::DATA_LEN_RANGE
    );
    let gone = run.step(|running, nodes| running.finalize(nodes, &room.out()));
    assert_eq!(code(gone), ReturnCode::OPERATION_NOT_INITIALIZED);

    let mut run = Run::new(&world, ecb());
    run.step(|running, nodes| running.update(nodes, input(&[1; 16]), &Buffer::of(16).out())).unwrap();
    let mixed = run.step(|running, nodes| running.single_part(nodes, input(&[1; 16]), &Buffer::of(16).out()));
    assert_eq!(code(mixed), ReturnCode::OPERATION_ACTIVE);
    assert!(run.is_over());
}

#[test]
fn a_wrong_tag_or_padding_is_told_at_the_end() {
    let world = World::new();
    let aes = world.aes();

    // Arbitrary bytes have valid padding under one key in 256. A plaintext that ends in zero never has.
    let cbc = mechanism(MechanismType::AES_CBC, Params::Iv([0; 16].into()));
    let mut encrypt = Run::new(&world, CipherOperation::new(&world, Direction::Encrypt, cbc, aes).unwrap());
    let wrong = encrypt.whole(|running, nodes, out| running.single_part(nodes, input(&[0; 32]), out));

    let gcm = Params::Gcm { iv: [3; 12].into(), aad: [].into(), tag_bits: 128 };
    let pad = Params::Iv([0; 16].into());
    let cases = [mechanism(MechanismType::AES_GCM, gcm), mechanism(MechanismType::AES_CBC_PAD, pad)];
    for how in cases {
        let decrypt = || {
            let operation = CipherOperation::new(&world, Direction::Decrypt, how.clone(), aes).unwrap();
            Run::new(&world, operation)
        };
        let (mut single, mut parts) = (decrypt(), decrypt());
        let result =
            single.step(|running, nodes| running.single_part(nodes, input(&wrong), &Buffer::of(32).out()));
        assert_eq!(code(result), ReturnCode::ENCRYPTED_DATA_INVALID, "{how:?}");
        parts.step(|running, nodes| running.update(nodes, input(&wrong), &Buffer::of(32).out())).unwrap();
        let result = parts.step(|running, nodes| running.finalize(nodes, &Buffer::of(32).out()));
        assert_eq!(code(result), ReturnCode::ENCRYPTED_DATA_INVALID, "{how:?}");
        assert!(single.is_over() && parts.is_over());
    }
}

#[test]
fn a_message_too_long_for_the_mechanism_is_refused() {
    let world = World::new();
    let (public, private) = world.rsa();
    let long = vec![0; 100_000];
    let sign =
        SignatureOperation::new(&world, StreamKind::Sign, plain(MechanismType::RSA_PKCS), private).unwrap();
    let mut run = Run::new(&world, sign);
    run.step(|running, nodes| running.update(nodes, input(&long[..60_000]))).unwrap();
    let result = run.step(|running, nodes| running.update(nodes, input(&long)));
    assert_eq!(code(result), ReturnCode::DATA_LEN_RANGE);
    assert!(run.is_over());

    let how = plain(MechanismType::RSA_PKCS);
    let mut run = Run::new(&world, CipherOperation::new(&world, Direction::Encrypt, how, public).unwrap());
    let result = run.step(|running, nodes| running.update(nodes, input(&long), &Buffer::of(0).out()));
    assert_eq!(code(result), ReturnCode::DATA_LEN_RANGE);
}

#[test]
fn null_mechanism_cancels_active_operation() {
    let world = World::new();
    let mut slot: Option<DigestOperation> = None;
    let ck = CK_MECHANISM { mechanism: CKM_SHA256, pParameter: std::ptr::null_mut(), ulParameterLen: 0 };
    // SAFETY: NULL, or a mechanism that lives.
    let (null, sha256) = (None, unsafe { RawMechanism::new(Function::C_DigestInit, &raw const ck) });
    let mut digest = |mechanism| {
        code(init_operation(&mut slot, &world, mechanism, |mechanism| {
            DigestOperation::new(&mechanism.parse()?)
        }))
    };
    assert_eq!(digest(null), ReturnCode::ARGUMENTS_BAD);
    assert_eq!(digest(sha256), ReturnCode::OK);
    assert_eq!(digest(sha256), ReturnCode::OPERATION_ACTIVE);
    assert_eq!(digest(null), ReturnCode::OK);
    assert_eq!(digest(sha256), ReturnCode::OK);
}

#[test]
fn giving_up_ends_the_stream_on_the_node() {
    let world = World::new();
    let aes = world.aes();
    let ecb = CipherOperation::new(&world, Direction::Encrypt, plain(MechanismType::AES_ECB), aes).unwrap();
    let mut slot = Some(ecb);
    let mut room = Buffer::of(16);
    step_operation(&mut slot, &world, |running| running.update(&world, input(&[0; 16]), &room.out()))
        .unwrap();
    let mut copy = slot.clone();
    init_operation(&mut slot, &world, None, |_| unreachable!()).unwrap();
    assert!(slot.is_none());
    let late =
        step_operation(&mut copy, &world, |running| running.update(&world, input(&[0; 16]), &room.out()));
    assert_eq!(code(late), ReturnCode::OPERATION_NOT_INITIALIZED);
}

#[test]
fn a_child_goes_on_with_what_no_node_has_begun() {
    let world = World::new();
    let (aes, secret) = (world.aes(), world.secret());
    let mut operations = Box::new(Operations {
        encrypt: Some(
            CipherOperation::new(&world, Direction::Encrypt, plain(MechanismType::AES_ECB), aes).unwrap(),
        ),
        sign: Some(
            SignatureOperation::new(&world, StreamKind::Sign, plain(MechanismType::SHA256_HMAC), secret)
                .unwrap(),
        ),
        digest: Some(DigestOperation::new(&plain(MechanismType::SHA256)).unwrap()),
        ..Operations::default()
    });
    let mut room = Buffer::of(16);
    step_operation(&mut operations.encrypt, &world, |running| {
        running.update(&world, input(&[0; 16]), &room.out())
    })
    .unwrap();
    step_operation(&mut operations.sign, &world, |running| running.update(&world, input(b"held"))).unwrap();
    let child = operations.for_forked_child();
    assert!(child.encrypt.is_none());
    assert!(child.sign.is_some() && child.digest.is_some());
}

#[test]
fn digests_take_readable_secret_keys_only() {
    let world = World::new();
    let readable = Attributes::new()
        .with(AttributeType::CLASS, ck::CKO_SECRET_KEY)
        .with(AttributeType::KEY_TYPE, ck::CKK_GENERIC_SECRET)
        .with(AttributeType::SENSITIVE, false)
        .with(AttributeType::EXTRACTABLE, true)
        .with(AttributeType::VALUE, b"abc".as_slice());
    let request = strongroom_wire::Request::Create { template: readable };
    let strongroom_wire::Response::Object(readable) = world.call(super::super::Route::Any, &request).unwrap()
    else {
        panic!("no object");
    };
    let mut slot = Some(DigestOperation::new(&plain(MechanismType::SHA_1)).unwrap());
    step_operation(&mut slot, &world, |running| running.update_with_key(&world, readable.handle)).unwrap();
    let mut room = Buffer::of(20);
    step_operation(&mut slot, &world, |running| running.finalize(&room.out())).unwrap();
    assert_eq!(room.content()[..4], [0xa9, 0x99, 0x3e, 0x36]);

    for key in [world.rsa().1, world.secret()] {
        let mut slot = Some(DigestOperation::new(&plain(MechanismType::SHA_1)).unwrap());
        let refused = step_operation(&mut slot, &world, |running| running.update_with_key(&world, key));
        assert_eq!(code(refused), ReturnCode::KEY_INDIGESTIBLE);
        assert!(slot.is_none());
    }
}
