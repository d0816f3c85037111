//! What a twin makes of templates and attributes.

use strongroom_model::{AttributeType as A, Attributes, KeyType, Profile, ReturnCode, Value};
use strongroom_twin::{Answer, Answers, Kind, Object, Origin, Question, Reading, Subject, Twin};

const AES: Kind = Kind::key(KeyType::Aes);

fn twin(file: &str, weak_defaults: bool) -> Twin {
    Twin::new(file.parse().unwrap(), weak_defaults).unwrap()
}

fn adapted(twin: &Twin, origin: Origin, kind: Kind, mut template: Attributes) -> Attributes {
    twin.adapt_creation(origin, kind, &mut template, &Attributes::new());
    template
}

#[test]
fn device_that_ignores_everything_removes_no_restriction() {
    let mut lax = Answers::default();
    for (subject, question, _) in Answers::of_profile(Profile::Standard).iter() {
        if matches!(
            (subject, question),
            (Subject::Template(..) | Subject::Set(_), Question::Flag(..) | Question::Attribute(_))
        ) {
            lax.insert(subject, question, Answer::Ignored);
        }
    }
    let set = [A::TOKEN, A::PRIVATE, A::SENSITIVE, A::WRAP_WITH_TRUSTED, A::ALWAYS_AUTHENTICATE]
        .map(|flag| (flag, true.into()));
    let cleared =
        [A::EXTRACTABLE, A::MODIFIABLE, A::COPYABLE, A::SIGN, A::DERIVE].map(|flag| (flag, false.into()));
    let template: Attributes =
        set.into_iter().chain(cleared).chain([(A::ALLOWED_MECHANISMS, Value::Mechanisms(vec![1]))]).collect();
    let [protective, weak] =
        [false, true].map(|weak_defaults| Twin::new(lax.clone(), weak_defaults).unwrap());
    for kind in Kind::all().filter(|kind| kind.has_secret()) {
        for origin in Origin::ALL {
            assert_eq!(adapted(&protective, *origin, kind, template.clone()), template, "{origin} {kind}");
        }
        let mut changed = template.clone();
        protective.adapt_change(Subject::Set, kind, &mut changed);
        assert_eq!(changed, template, "{kind}");
    }
    assert_eq!(adapted(&weak, Origin::Generate, AES, template), Attributes::new());
}

#[test]
fn unwrap_template_overrides_the_default_of_the_device() {
    let twin = twin("['default unwrap aes']\nfalse = ['ENCRYPT', 'DECRYPT']", false);
    let mut template = Attributes::new();
    twin.adapt_creation(Origin::Unwrap, AES, &mut template, &Attributes::new().with(A::DECRYPT, true));
    assert_eq!(template, Attributes::new().with(A::ENCRYPT, false));
}

#[test]
fn size_gets_the_answer_of_the_nearest_one() {
    let twin = twin("['size generate rsa']\nKEY_SIZE_RANGE = ['1024']", false);
    let rejections = [1024, 1040, 2048].map(|bits: u64| {
        let public =
            (Kind::key(KeyType::Rsa).generated()[0], &mut Attributes::new().with(A::MODULUS_BITS, bits));
        twin.check_creation(Origin::Generate, &[public], |_, _| false).len()
    });
    assert_eq!(rejections, [1, 1, 0]);
}

#[test]
fn imported_key_is_reported_as_local_only_with_weak_defaults() {
    let facts = Attributes::new().with(A::CLASS, AES.class.to_ck()).with(A::KEY_TYPE, KeyType::Aes.to_ck());
    let key = Object::new(facts, None).unwrap();
    let file = "['default create aes']\ntrue = ['LOCAL']\nempty = ['VALUE']";
    assert!(twin(file, false).read(&key, A::LOCAL, Ok(&false.into())).is_none());
    assert!(matches!(
        twin(file, true).read(&key, A::LOCAL, Ok(&false.into())),
        Some(Reading::Value(Value::Bool(true)))
    ));
    assert!(twin(file, true).read(&key, A::VALUE, Err(ReturnCode::ATTRIBUTE_SENSITIVE)).is_none());
}

#[test]
fn spellings_of_manuals_equal_those_of_the_probe() {
    let read = |file: &str| Answers::from_bytes(file.as_bytes()).unwrap().to_string();
    for (subject, copied, probed) in [
        ("size generate ec", "ok = ['P-521', 'secp384r1', 'prime256v1']", "ok = ['p521', 'p384', 'p256']"),
        ("size generate ec", "ok = ['secp256k1', 'brainpoolP256r1']", "ok = ['k256', 'bp256']"),
        ("size generate ed", "ok = ['Ed25519']", "ok = ['ed25519']"),
        ("mechanisms", "ok = ['SHA256-RSA-PKCS', 'ckm_aes_gcm']", "ok = ['SHA256_RSA_PKCS', 'AES_GCM']"),
        ("generate aes", "\u{a0}key_size_range\u{a0}= ['token = false']", "KEY_SIZE_RANGE = ['TOKEN=false']"),
    ] {
        assert_eq!(read(&format!("['{subject}']\n{copied}")), read(&format!("['{subject}']\n{probed}")));
    }
}

#[test]
fn mistakes_name_their_line_and_cause() {
    for (file, expected) in [
        ("[generate aes]", "line 1: expected ] after a subject in quotes"),
        ("\nok = ['LABEL']", "line 2: \"ok\" needs a subject"),
        ("['generate aes']\nok = ['SIGN']", "line 2: \"SIGN\" isn't a check for"),
        ("['generate aes']\ntrue = ['SIGN=true']", "line 2: \"true\" isn't a possible result of"),
        ("['verify ECDSA']\n0x0 = ['damaged']", "line 2: unknown result"),
        ("['set aes']\nok = ['ID']\nignored = [\n'ID']", "line 4: \"ID\" has a different result in line 2"),
        ("['generate ec']", "line 1: the subject \"generate ec\" must end in -public or -private"),
        ("[mechanisms]\nok = ['CKM_SKIPJACK_ECB64']", "line 2: unknown mechanism"),
        ("['size generate ec']\nok = ['secp224k1']", "line 2: unknown check"),
        ("['set aes']\nok = [\u{201c}ID\u{201d}]", "straight quotes"),
    ] {
        let message = file.parse::<Answers>().unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}
