//! Every attribute of an imported object is as it was, and every key does what it did.

use std::collections::BTreeMap;
use std::path::Path;

use cryptoki_sys::*;
use serde_json::Value;
use strongroom_model::{AttributeType, ReturnCode, unhex};
use strongroom_testkit::{Cluster, run};
use strongroom_tests::raw::{Mechanism, P256, Pair, Raw, Session, Template};
use strongroom_tests::{alone, program};

use super::{PIN, SO_PIN, SOFTHSM, SoftHsm};

const LABEL: &str = "Schl\u{fc}ssel \u{9375}";
const TOKEN: &str = "Mein T\u{f6}ken";
const FLAGS: CK_FLAGS = CKF_SERIAL_SESSION | CKF_RW_SESSION;
/// RFC 8410.
const ED25519: [u8; 5] = [6, 3, 0x2b, 101, 112];
const X25519: [u8; 5] = [6, 3, 0x2b, 101, 110];
/// The prime of RFC 3526 section 3.
const GROUP_14: &str = "\
    FFFFFFFFFFFFFFFFC90FDAA22168C234C4C6628B80DC1CD129024E088A67CC74020BBEA63B139B22514A08798E3404DD\
    EF9519B3CD3A431B302B0A6DF25F14374FE1356D6D51C245E485B576625E7EC6F44C42E9A637ED6B0BFF5CB6F406B7ED\
    EE386BFB5A899FA5AE9F24117C4B1FE649286651ECE45B3DC2007CB8A163BF0598DA48361C55D39A69163FA8FD24CF5F\
    83655D23DCA3AD961C62F356208552BB9ED529077096966D670C354E4ABC9804F1746C08CA18217C32905E462E36CE3B\
    E39E772C180E86039B2783A2EC07A28FB5C55DF06F4C52C9DE2BCBF6955817183995497CEA956AE515D2261898FA0510\
    15728E5A8AACAA68FFFFFFFFFFFFFFFF";

/// What a cluster can't know of a key that it didn't create, the size of parameters that it didn't generate, and the type of X25519
/// keys, which SoftHSM has as Edwards keys.
const CHANGED: [CK_ATTRIBUTE_TYPE; 6] = [
    CKA_LOCAL,
    CKA_KEY_GEN_MECHANISM,
    CKA_ALWAYS_SENSITIVE,
    CKA_NEVER_EXTRACTABLE,
    CKA_PRIME_BITS,
    CKA_KEY_TYPE,
];

#[test]
fn every_attribute_and_key_is_as_before() {
    alone(|| {
        let cluster = Cluster::start();
        let softhsm = SoftHsm::new(&cluster);
        softhsm.create(TOKEN, PIN);
        write_certificate(&softhsm, cluster.folder());
        // SAFETY: no other thread runs yet.
        unsafe { std::env::set_var("SOFTHSM2_CONF", softhsm.config()) };
        let old = Raw::other(Path::new(SOFTHSM));
        let slot = old.slots(true).expect("slots")[0];
        let before = old.open_at(slot, FLAGS).expect("a session");
        before.login(PIN).expect("a login");
        let signers = fill(&before);
        trust(&before);
        let files = softhsm.state();

        let imported = softhsm.import(&["--pin", PIN, "--so-pin", SO_PIN]);
        assert_eq!(softhsm.state(), files, "the old tokens were changed");
        let imported = &imported["clusters"][0];
        assert_eq!((&imported["cluster"], &imported["token_label"]), (&"Mein-T-ken".into(), &TOKEN.into()));
        assert_eq!(imported["refused"], Value::Array(Vec::new()), "{imported}");

        let new = Raw::start(&cluster);
        let slot = imported["slot"].as_u64().expect("a slot");
        let label = new.token_info(slot).expect("a token").label;
        assert_eq!(String::from_utf8_lossy(&label).trim_end(), TOKEN);
        let after = new.open_at(slot, FLAGS).expect("a session");
        // The PIN of SoftHSM, without a user's name.
        after.login(PIN).expect("a login");
        let objects = before.find(&Template::new()).expect("objects");
        assert_eq!(imported["imported"], objects.len(), "{imported}");
        assert_eq!(after.find(&Template::new()).expect("objects").len(), objects.len());
        let mut changed = BTreeMap::new();
        for object in objects {
            compare(&before, object, &after, &mut changed);
        }
        assert!(changed.keys().all(|attribute| CHANGED.contains(attribute)), "{changed:?}");
        let listed: BTreeMap<String, u64> = changed
            .into_iter()
            .map(|(attribute, count)| (AttributeType(attribute).to_string(), count))
            .collect();
        assert_eq!(reported(imported), listed);

        for Signer { label, mechanism, data, signature } in &signers {
            after.verify_init(mechanism, key(&after, CKO_PUBLIC_KEY, label)).expect(label);
            after.verify(data, signature).expect(label);
            after.sign_init(mechanism, key(&after, CKO_PRIVATE_KEY, label)).expect(label);
            let signature = after.sign(data).expect(label);
            before.verify_init(mechanism, key(&before, CKO_PUBLIC_KEY, label)).expect(label);
            before.verify(data, &signature).expect(label);
        }
        for label in ["ec", "x25519", "dh"] {
            assert_eq!(agreed(&after, label), agreed(&before, label), "{label}");
        }
        after.logout().expect("C_Logout");
        after.login_as(CKU_SO, SO_PIN.as_bytes()).expect("the officer's login");
        new.finalize().expect("C_Finalize");
        old.finalize().expect("C_Finalize");
    });
}

/// Returns the only key of a class with a label.
fn key(session: &Session<'_>, class: CK_OBJECT_CLASS, label: &str) -> CK_OBJECT_HANDLE {
    let found = session.find(&Template::of(class).bytes(CKA_LABEL, label)).expect("a search");
    assert_eq!(found.len(), 1, "{label}");
    found[0]
}

/// Returns the secret that a private key shares with its own public key.
fn agreed(session: &Session<'_>, label: &str) -> Vec<u8> {
    let public = key(session, CKO_PUBLIC_KEY, label);
    let mechanism = match label {
        "dh" => {
            let value = session.attribute(public, CKA_VALUE).expect(label);
            Mechanism::with_bytes(CKM_DH_PKCS_DERIVE, &value)
        }
        _ => Mechanism::ecdh(CKD_NULL, &session.attribute(public, CKA_EC_POINT).expect(label)),
    };
    let secret = Template::key(CKO_SECRET_KEY, CKK_GENERIC_SECRET).number(CKA_VALUE_LEN, 32);
    let secret = secret.flag(CKA_TOKEN, false).flag(CKA_SENSITIVE, false).may(&[CKA_EXTRACTABLE]);
    let secret = session.derive(&mechanism, key(session, CKO_PRIVATE_KEY, label), &secret).expect(label);
    session.attribute(secret, CKA_VALUE).expect(label)
}

/// A signature that SoftHSM made.
struct Signer {
    label: &'static str,
    mechanism: Mechanism,
    data: Vec<u8>,
    signature: Vec<u8>,
}

/// Writes a certificate by `pkcs11-tool`, as people do.
fn write_certificate(softhsm: &SoftHsm<'_>, folder: &Path) {
    let path = folder.join("certificate.der");
    let mut openssl = std::process::Command::new(program("openssl", "openssl"));
    openssl.args(["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]);
    openssl.args(["-subj", "/CN=localhost", "-outform", "DER", "-keyout", "/dev/null", "-out"]).arg(&path);
    run(&mut openssl);
    let path = path.to_str().expect("a path");
    softhsm.tool(TOKEN, PIN, &["--write-object", path, "--type", "cert", "--label", LABEL, "--id", "01ff"]);
}

/// Creates objects of every type that SoftHSM has, and signs.
fn fill(session: &Session<'_>) -> Vec<Signer> {
    let on_token = |label: &str| Template::new().placed(true, label).bytes(CKA_ID, label);
    let pair = |label: &'static str, mechanism, public: Template| {
        let public = on_token(label).and(&public).flag(CKA_PRIVATE, false);
        let private = on_token(label).may(&[CKA_PRIVATE, CKA_DERIVE]);
        let made = session.generate_pair(mechanism, &public, &private);
        made.unwrap_or_else(|error| panic!("{label}: {error}"))
    };
    let rsa = Template::new().number(CKA_MODULUS_BITS, 2048).bytes(CKA_PUBLIC_EXPONENT, [1, 0, 1]);
    let rsa = pair("rsa", CKM_RSA_PKCS_KEY_PAIR_GEN, rsa);
    let ec = pair("ec", CKM_EC_KEY_PAIR_GEN, Template::new().bytes(CKA_EC_PARAMS, P256));
    let ed = pair("ed25519", CKM_EC_EDWARDS_KEY_PAIR_GEN, Template::new().bytes(CKA_EC_PARAMS, ED25519));
    pair("x25519", CKM_EC_EDWARDS_KEY_PAIR_GEN, Template::new().bytes(CKA_EC_PARAMS, X25519));
    let parameters = Template::new().placed(true, "parameters").number(CKA_PRIME_BITS, 1024);
    let parameters = session.generate(CKM_DSA_PARAMETER_GEN, &parameters).expect("DSA parameters");
    let part = |template: Template, attribute| {
        template.bytes(attribute, session.attribute(parameters, attribute).expect("a parameter"))
    };
    let dsa = [CKA_PRIME, CKA_SUBPRIME, CKA_BASE].into_iter().fold(Template::new(), part);
    let dsa = pair("dsa", CKM_DSA_KEY_PAIR_GEN, dsa);
    pair(
        "dh",
        CKM_DH_PKCS_KEY_PAIR_GEN,
        Template::new().bytes(CKA_PRIME, unhex(GROUP_14)).bytes(CKA_BASE, [2]),
    );

    let inner = Template::new().flag(CKA_EXTRACTABLE, true).bytes(CKA_LABEL, "inner");
    let aes = on_token("aes").number(CKA_VALUE_LEN, 32).nested(CKA_WRAP_TEMPLATE, &inner).may(&[CKA_PRIVATE]);
    session.generate(CKM_AES_KEY_GEN, &aes).expect("an AES key");
    let dated = on_token("dated").number(CKA_VALUE_LEN, 16).bytes(CKA_START_DATE, "20260102");
    let mechanisms: Vec<u8> = [CKM_AES_CBC, CKM_AES_GCM].iter().flat_map(|one| one.to_ne_bytes()).collect();
    let dated = dated.bytes(CKA_ALLOWED_MECHANISMS, mechanisms).flag(CKA_PRIVATE, false);
    session.generate(CKM_AES_KEY_GEN, &dated).expect("an AES key");
    session.generate(CKM_DES3_KEY_GEN, &on_token("des3")).expect("a DES key");
    let open =
        on_token("generic").number(CKA_VALUE_LEN, 40).flag(CKA_SENSITIVE, false).may(&[CKA_EXTRACTABLE]);
    session.generate(CKM_GENERIC_SECRET_KEY_GEN, &open).expect("a generic secret");
    // A key that can be read, with all its parts.
    let copy = Template::new().bytes(CKA_ID, "copy").bytes(CKA_LABEL, "copy");
    session.copy(rsa.public, &copy).expect("a copy");
    let given = on_token("given").and(&Template::key(CKO_SECRET_KEY, CKK_AES)).bytes(CKA_VALUE, [7; 16]);
    session.create(&given.flag(CKA_SENSITIVE, false).may(&[CKA_EXTRACTABLE])).expect("an AES key");

    for (label, private) in [(LABEL, true), ("public", false)] {
        let data = Template::of(CKO_DATA).placed(true, label).flag(CKA_PRIVATE, private);
        let data = data.bytes(CKA_APPLICATION, "application").bytes(CKA_VALUE, "value");
        session.create(&data.flag(CKA_MODIFIABLE, private)).expect("a data object");
    }

    let sign = |label, Pair { private, .. }: Pair, kind, data: &[u8]| {
        let mechanism = Mechanism::plain(kind);
        session.sign_init(&mechanism, private).expect(label);
        let signature = session.sign(data).expect(label);
        Signer { label, mechanism, data: data.to_vec(), signature }
    };
    vec![
        sign("rsa", rsa, CKM_SHA256_RSA_PKCS, b"data"),
        sign("ec", ec, CKM_ECDSA, &[1; 32]),
        sign("ed25519", ed, CKM_EDDSA, b"data"),
        sign("dsa", dsa, CKM_DSA, &[1; 20]),
    ]
}

/// Lets the officer of SoftHSM create a trusted key.
fn trust(session: &Session<'_>) {
    session.logout().expect("C_Logout");
    session.login_as(CKU_SO, SO_PIN.as_bytes()).expect("the officer's login");
    let key = Template::key(CKO_SECRET_KEY, CKK_AES).placed(true, "trusted").bytes(CKA_VALUE, [7; 32]);
    session.create(&key.flag(CKA_PRIVATE, false).may(&[CKA_TRUSTED, CKA_WRAP])).expect("a trusted key");
    session.logout().expect("C_Logout");
    session.login(PIN).expect("a login");
}

/// Compares the attributes that SoftHSM has, and counts those that differ.
fn compare(
    before: &Session<'_>,
    object: CK_OBJECT_HANDLE,
    after: &Session<'_>,
    changed: &mut BTreeMap<CK_ATTRIBUTE_TYPE, u64>,
) {
    let name =
        [CKA_CLASS, CKA_LABEL, CKA_ID].into_iter().fold(Template::new(), |template, attribute| match before
            .attribute(object, attribute)
        {
            Ok(value) => template.bytes(attribute, value),
            Err(_) => template,
        });
    let same = after.find(&name).expect("a search");
    assert_eq!(same.len(), 1, "{name:?}");
    for attribute in AttributeType::ALL {
        let now = after.attribute(same[0], attribute.0);
        match before.attribute(object, attribute.0) {
            // SoftHSM has no value, or none that it can read.
            Ok(value) if value.is_empty() && attribute.0 != CKA_LABEL && attribute.0 != CKA_ID => {}
            Err(ReturnCode::ATTRIBUTE_SENSITIVE) => {
                assert_eq!(now, Err(ReturnCode::ATTRIBUTE_SENSITIVE), "{attribute} of {name:?}");
            }
            Err(_) => {}
            Ok(value) if Ok(&value) == now.as_ref() => {}
            Ok(_) => *changed.entry(attribute.0).or_default() += 1,
        }
    }
}

/// The attributes that the command reports as changed, with the number of objects.
fn reported(imported: &Value) -> BTreeMap<String, u64> {
    let entry = |changed: &Value| {
        let name = changed["attribute"].as_str().expect("a name").to_owned();
        (name, changed["objects"].as_u64().expect("a number"))
    };
    imported["changed"].as_array().expect("a list").iter().map(entry).collect()
}
