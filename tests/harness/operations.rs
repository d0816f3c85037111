//! Faults of the functions that continue an operation. They have its mechanism and its key, and they end it as other errors do.

use std::ptr::null_mut as null;

use cryptoki_sys::*;
use strongroom_model::ReturnCode;
use strongroom_testkit::Cluster;
use strongroom_tests::alone;
use strongroom_tests::raw::{Mechanism, Raw, Template, call, gcm_message};

const FAILED: Result<(), ReturnCode> = Err(ReturnCode::DEVICE_ERROR);

fn fault(conditions: &str) -> String {
    format!("[[fault]]\n{conditions}\nreturn = \"CKR_DEVICE_ERROR\"\n")
}

#[test]
fn each_function_has_the_mechanism_and_the_key_of_its_operation() {
    alone(|| {
        let cluster = Cluster::start();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let (list, s) = (raw.newest(), session.handle);
        let aes = session.aes(false, "used").expect("a key");
        let generic =
            Template::new().placed(false, "used").number(CKA_VALUE_LEN, 32).may(&[CKA_SIGN, CKA_VERIFY]);
        let secret = session.generate(CKM_GENERIC_SECRET_KEY_GEN, &generic).expect("a key");
        let [ecb, gcm, sha, hmac] =
            [CKM_AES_ECB, CKM_AES_GCM, CKM_SHA256, CKM_SHA256_HMAC].map(Mechanism::plain);
        let mut mac = [0; 32];

        // The fault comes before the function reads its arguments.
        macro_rules! check {
            ($conditions:literal, $init:ident $first:tt, $again:expr; $($function:ident $arguments:tt)*) => {$({
                let function = stringify!($function);
                cluster.load_plan(&fault(&format!("function = \"{function}\"\n{}", $conditions)));
                assert_eq!(call!(list, $init $first), Ok(()), "{function}");
                assert_eq!(call!(list, $function $arguments), FAILED, "{function}");
                // The last function of a message-based operation needs no node, so it also ends that in an
                // outage.
                let again = if function.ends_with("Final") { Ok(()) } else { $again };
                assert_eq!(call!(list, $init $first), again, "after {function}");
                call!(list, C_SessionCancel(s, ALL)).expect("C_SessionCancel");
            })*};
        }
        const ALL: CK_FLAGS = CKF_ENCRYPT
            | CKF_DECRYPT
            | CKF_DIGEST
            | CKF_SIGN
            | CKF_VERIFY
            | CKF_MESSAGE_ENCRYPT
            | CKF_MESSAGE_DECRYPT
            | CKF_MESSAGE_SIGN
            | CKF_MESSAGE_VERIFY;
        let (ended, goes_on) = (Ok(()), Err(ReturnCode::OPERATION_ACTIVE));

        check! { "mechanism = 'CKM_SHA256'", C_DigestInit(s, &mut sha.raw()), ended;
            C_Digest(s, null(), 0, null(), null()) C_DigestUpdate(s, null(), 0) C_DigestFinal(s, null(), null())
        }
        check! { "mechanism = 'CKM_SHA256'\nkey = 'used'", C_DigestInit(s, &mut sha.raw()), ended;
            C_DigestKey(s, aes)
        }
        check! { "mechanism = 'CKM_AES_ECB'\nkey = 'used'", C_EncryptInit(s, &mut ecb.raw(), aes), ended;
            C_DigestEncryptUpdate(s, null(), 0, null(), null()) C_SignEncryptUpdate(s, null(), 0, null(), null())
        }
        check! { "mechanism = 'CKM_AES_ECB'\nkey = 'used'", C_DecryptInit(s, &mut ecb.raw(), aes), ended;
            C_DecryptDigestUpdate(s, null(), 0, null(), null()) C_DecryptVerifyUpdate(s, null(), 0, null(), null())
        }
        check! { "mechanism = 'CKM_SHA256_HMAC'\nkey = 'used'",
            C_VerifySignatureInit(s, &mut hmac.raw(), secret, mac.as_mut_ptr(), 32), ended;
            C_VerifySignature(s, null(), 0) C_VerifySignatureUpdate(s, null(), 0) C_VerifySignatureFinal(s)
        }
        check! { "mechanism = 'CKM_AES_GCM'\nkey = 'used'", C_MessageEncryptInit(s, &mut gcm.raw(), aes), goes_on;
            C_EncryptMessage(s, null(), 0, null(), 0, null(), 0, null(), null()) C_EncryptMessageBegin(s, null(), 0, null(), 0)
            C_EncryptMessageNext(s, null(), 0, null(), 0, null(), null(), 0) C_MessageEncryptFinal(s)
        }
        check! { "mechanism = 'CKM_AES_GCM'\nkey = 'used'", C_MessageDecryptInit(s, &mut gcm.raw(), aes), goes_on;
            C_DecryptMessage(s, null(), 0, null(), 0, null(), 0, null(), null()) C_DecryptMessageBegin(s, null(), 0, null(), 0)
            C_DecryptMessageNext(s, null(), 0, null(), 0, null(), null(), 0) C_MessageDecryptFinal(s)
        }
        check! { "mechanism = 'CKM_SHA256_HMAC'\nkey = 'used'", C_MessageSignInit(s, &mut hmac.raw(), secret), goes_on;
            C_SignMessage(s, null(), 0, null(), 0, null(), null()) C_SignMessageBegin(s, null(), 0)
            C_SignMessageNext(s, null(), 0, null(), 0, null(), null()) C_MessageSignFinal(s)
        }
        check! { "mechanism = 'CKM_SHA256_HMAC'\nkey = 'used'", C_MessageVerifyInit(s, &mut hmac.raw(), secret), goes_on;
            C_VerifyMessage(s, null(), 0, null(), 0, null(), 0) C_VerifyMessageBegin(s, null(), 0)
            C_VerifyMessageNext(s, null(), 0, null(), 0, null(), 0) C_MessageVerifyFinal(s)
        }
    });
}

#[test]
fn fault_ends_multi_part_message_and_skips_size_queries() {
    alone(|| {
        let cluster = Cluster::start();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let (list, s) = (raw.newest(), session.handle);
        let key = session.aes(false, "used").expect("a key");
        let (mut nonce, mut tag, mut part, mut output) = ([0; 12], [0; 16], [7; 16], [0; 16]);
        let mut parameter = gcm_message(&mut nonce, &mut tag, CKG_GENERATE);
        let (size, parameter) = (size_of_val(&parameter) as u64, (&raw mut parameter).cast());
        let (part, output) = (part.as_mut_ptr(), output.as_mut_ptr());
        let begin = || call!(list, C_EncryptMessageBegin(s, parameter, size, null(), 0));
        let last = |output| {
            call!(
                list,
                C_EncryptMessageNext(s, parameter, size, part, 16, output, &mut 16, CKF_END_OF_MESSAGE)
            )
        };

        cluster.load_plan(&fault("function = 'C_EncryptMessageNext'\nnth = 1"));
        call!(list, C_MessageEncryptInit(s, &mut Mechanism::plain(CKM_AES_GCM).raw(), key))
            .expect("C_MessageEncryptInit");
        assert_eq!([begin(), last(null()), last(output)], [Ok(()), Ok(()), FAILED]);
        assert_eq!([begin(), last(output)], [Ok(()), Ok(())]);

        // An application tries again with more room.
        cluster.load_plan("[[fault]]\nnth = 2\nreturn = 'CKR_BUFFER_TOO_SMALL'\n");
        assert_eq!(
            [begin(), last(output), last(output)],
            [Ok(()), Err(ReturnCode::BUFFER_TOO_SMALL), Ok(())]
        );
    });
}

#[test]
fn fault_of_a_call_without_a_request_misses_the_next_call() {
    alone(|| {
        let cluster = Cluster::start();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        cluster.load_plan("[[fault]]\nfunction = 'C_DigestInit'\ndrop = 'after'");

        let digest = Mechanism::plain(CKM_SHA256);
        call!(raw.newest(), C_DigestInit(session.handle, &mut digest.raw())).expect("C_DigestInit");
        assert_eq!(cluster.plan()[0].happened, 1);
        session.aes(true, "next").expect("a key, whose reply isn't lost");
    });
}
