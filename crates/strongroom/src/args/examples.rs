//! The examples that `--help` shows for commands without a help text of their own. A test checks that every
//! example parses.

/// Pairs of a command and one example for it. An example that doesn't start with `strongroom` is meant for
/// interactive mode.
const EXAMPLES: &[(&str, &str)] = &[
    ("down", "strongroom down"),
    ("status", "strongroom status"),
    ("status", "strongroom status --check --json"),
    ("module-path", "strongroom module-path"),
    ("serve", "strongroom serve --home /var/lib/strongroom"),
    ("logout", "logout"),
    ("quit", "quit"),
    ("node list", "strongroom node list"),
    ("node add", "strongroom node add --cluster payments"),
    ("node remove", "strongroom node remove 1"),
    ("fault node stop", "strongroom fault node stop 1"),
    ("fault node start", "strongroom fault node start 1"),
    ("fault node cut", "strongroom fault node cut 0"),
    ("fault node heal", "strongroom fault node heal 0"),
    ("fault node delay", "strongroom fault node delay 1 200"),
    ("fault node drop", "strongroom fault node drop 1 5"),
    ("fault node throttle", "strongroom fault node throttle 1 50"),
    ("fault node hang", "strongroom fault node hang 1"),
    ("fault node clear", "strongroom fault node clear 1"),
    ("fault load", "strongroom fault load plan.toml"),
    ("fault list", "strongroom fault list"),
    ("fault clear", "strongroom fault clear"),
    ("trace record", "strongroom trace record > calls.jsonl"),
    ("trace errors", "strongroom trace errors --last 20"),
    ("trace summary", "strongroom trace summary calls.jsonl"),
    ("trace plans", "strongroom trace plans calls.jsonl --failures error,logout"),
    ("probe compare", "strongroom probe compare device.toml"),
    ("probe compare", "strongroom probe compare device.toml cloudhsm --all"),
    ("console", "strongroom console"),
    ("console", "strongroom console --stop"),
    ("store move", "strongroom store move --to home"),
    ("store accept", "strongroom store accept --cluster payments"),
    ("audit show", "strongroom audit show --node 0 --from 0x1c"),
    ("audit show", "strongroom audit show --follow --format json"),
    ("audit verify", "strongroom audit verify"),
    ("audit verify", "strongroom audit verify --since audit.jsonl"),
    ("audit export", "strongroom audit export > audit.jsonl"),
    ("audit export", "strongroom audit export --to archive"),
    ("root-keys rotate", "strongroom root-keys rotate"),
    ("root-keys generate", "strongroom root-keys generate --to new-keys"),
    ("clock confirm", "strongroom clock confirm"),
    ("softhsm on", "strongroom softhsm on"),
    ("softhsm off", "strongroom softhsm off"),
    ("softhsm status", "strongroom softhsm status"),
    ("softhsm with", "strongroom softhsm with test fault load plan.toml"),
    ("cloudhsm on", "strongroom cloudhsm on"),
    ("cloudhsm on", "strongroom cloudhsm on --jar strongroom-jce.jar 5.16.2"),
    ("cloudhsm off", "strongroom cloudhsm off"),
    ("ksp register", "strongroom ksp register"),
    ("ksp unregister", "strongroom ksp unregister"),
    ("backup create", "strongroom backup create"),
    ("backup create", "strongroom backup create --cluster payments"),
    ("backup create", "strongroom backup create --to /mnt/safe/monday.image"),
    ("backup list", "strongroom backup list"),
    ("backup verify", "strongroom backup verify --file /mnt/safe/monday.image"),
    ("backup copy", "strongroom backup copy --id backup-ax3qyx2kzt7mfo4b --to /mnt/safe/monday.image"),
    ("backup delete", "strongroom backup delete --id backup-ax3qyx2kzt7mfo4b"),
    ("backup undelete", "strongroom backup undelete --id backup-ax3qyx2kzt7mfo4b"),
    ("backup keep", "strongroom backup keep --id backup-ax3qyx2kzt7mfo4b"),
    ("backup restore", "strongroom backup restore --id backup-ax3qyx2kzt7mfo4b --name clone --nodes 3"),
    ("backup restore", "strongroom backup restore --file /mnt/safe/monday.image --keys /mnt/safe"),
    ("import softhsm", "strongroom import softhsm --config /etc/softhsm/softhsm2.conf"),
    (
        "import softhsm",
        "strongroom import softhsm --tokendir /var/lib/softhsm/tokens --token web --pin - < pin",
    ),
    ("manuals", "strongroom manuals /usr/local/share/man/man1"),
    ("configure", "strongroom configure -a 127.83.4.10 --hsm-ca-cert customerCA.crt"),
    (
        "configure add-cluster",
        "strongroom configure add-cluster --cluster-id cluster-7xanmpleid2 -a 10.0.3.5 --hsm-ca-cert customerCA.crt",
    ),
    ("configure remove-cluster", "strongroom configure remove-cluster --cluster-id cluster-7xanmpleid2"),
    ("cluster activate", "strongroom cluster activate"),
    ("cluster renew-certificate", "strongroom cluster renew-certificate --new-key"),
    ("cluster rotate-masking-key", "strongroom cluster rotate-masking-key"),
    ("cluster delete", "strongroom cluster delete --cluster staging"),
    ("cluster hsm-info", "strongroom cluster hsm-info"),
    ("cluster certificates", "strongroom cluster certificates --save pems"),
    (
        "cluster initialize",
        "strongroom cluster initialize --signed-cert signed.crt --trust-anchor customerCA.crt",
    ),
    (
        "cluster mtls register-trust-anchor",
        "strongroom cluster mtls register-trust-anchor --path clients.crt",
    ),
    (
        "cluster mtls deregister-trust-anchor",
        "strongroom cluster mtls deregister-trust-anchor --certificate-reference 0x01",
    ),
    ("cluster mtls list-trust-anchors", "strongroom cluster mtls list-trust-anchors"),
    ("cluster mtls set-enforcement", "strongroom cluster mtls set-enforcement --level cluster"),
    ("cluster mtls get-enforcement", "strongroom cluster mtls get-enforcement"),
    ("user create", "strongroom user create --username bob --role crypto-user"),
    (
        "user create",
        "strongroom user create --username bob --role crypto-user --password - --approval token.json < file",
    ),
    ("user delete", "strongroom user delete --username bob --role crypto-user"),
    ("user list", "strongroom user list"),
    (
        "user change-password",
        "strongroom user change-password --username bob --role crypto-user --password - < file",
    ),
    (
        "user change-mfa token-sign",
        "user change-mfa token-sign --username bob --role crypto-user --token mfa.json",
    ),
    (
        "user change-mfa token-sign",
        "strongroom user change-mfa token-sign --username bob --role crypto-user --deregister",
    ),
    (
        "user change-quorum token-sign register",
        "user change-quorum token-sign register --public-key mine.pub --signed-token register.json",
    ),
    ("user reset-password", "strongroom user reset-password --username admin --role admin"),
    ("user replicate", "strongroom user replicate --username bob --role crypto-user"),
    (
        "user replicate",
        "strongroom user replicate --username bob --role crypto-user --source-cluster-id default --destination-cluster-id clone",
    ),
    ("key list", "strongroom key list"),
    ("key list", "strongroom key list --verbose --filter attr.class=private-key attr.key-type=rsa"),
    ("key delete", "strongroom key delete --filter key-reference=0x000000000000002a"),
    (
        "key generate-asymmetric-pair rsa",
        "strongroom key generate-asymmetric-pair rsa --public-label web --private-label web --modulus-size-bits 2048 \
         --public-exponent 65537 --public-attributes verify=true --private-attributes sign=true",
    ),
    (
        "key generate-asymmetric-pair ec",
        "strongroom key generate-asymmetric-pair ec --public-label tls --private-label tls --curve secp256r1 \
         --public-attributes verify=true --private-attributes sign=true",
    ),
    (
        "key generate-asymmetric-pair ml-dsa",
        "strongroom key generate-asymmetric-pair ml-dsa --public-label pq --private-label pq --mldsa-algorithm ml-dsa-65 \
         --public-attributes verify=true --private-attributes sign=true",
    ),
    (
        "key generate-symmetric aes",
        "strongroom key generate-symmetric aes --label payments --key-length-bytes 32 --attributes encrypt=true decrypt=true",
    ),
    (
        "key generate-symmetric aes",
        "strongroom key generate-symmetric aes --label ours --key-length-bytes 32 --share-crypto-users bob carol \
         --manage-key-quorum-value 2 --use-key-quorum-value 2",
    ),
    (
        "key generate-symmetric generic-secret",
        "strongroom key generate-symmetric generic-secret --label mac --key-length-bytes 64",
    ),
    (
        "key generate-file",
        "strongroom key generate-file --encoding pem --path web.pem --filter attr.label=web attr.class=public-key",
    ),
    (
        "key generate-file",
        "strongroom key generate-file --encoding reference-pem --path web.key --filter attr.label=web attr.class=private-key",
    ),
    (
        "key generate-file",
        "strongroom key generate-file --encoding pkcs11-uri-pem --path web.key --filter attr.label=web attr.class=private-key",
    ),
    ("key import file", "strongroom key import file --path web.key web.crt --label web"),
    ("key import file", "strongroom key import file --path client.p12 --password - --label client"),
    ("key import file", "strongroom key import file --path orders.hex --type aes:32 --label orders"),
    ("key import pem", "strongroom key import pem --path web.key --label web --attributes sign=true"),
    (
        "key import pem",
        "strongroom key import pem --path ec.pub --label ec --key-type-class ec-public --attributes verify=true",
    ),
    (
        "key import pem",
        "strongroom key import pem --path ec.pem --label ec --key-type-class ec-private --attributes sign=true \
         --wrapping-filter attr.label=gate",
    ),
    (
        "key set-attribute",
        "strongroom key set-attribute --filter attr.label=payments --name label --value invoices",
    ),
    (
        "key set-attribute",
        "strongroom key set-attribute --filter attr.label=kek --name trusted --value true --login-role admin",
    ),
    ("key share", "strongroom key share --filter attr.label=payments --username bob --role crypto-user"),
    ("key unshare", "strongroom key unshare --filter attr.label=payments --username bob --role crypto-user"),
    (
        "key wrap aes-gcm",
        "strongroom key wrap aes-gcm --payload-filter attr.label=payments --wrapping-filter attr.label=kek",
    ),
    (
        "key wrap cloudhsm-aes-gcm",
        "strongroom key wrap cloudhsm-aes-gcm --payload-filter attr.label=payments --wrapping-filter attr.label=kek",
    ),
    (
        "key wrap aes-no-pad",
        "strongroom key wrap aes-no-pad --payload-filter attr.label=payments --wrapping-filter attr.label=kek",
    ),
    (
        "key wrap aes-pkcs5-pad",
        "strongroom key wrap aes-pkcs5-pad --payload-filter attr.label=payments --wrapping-filter attr.label=kek --path out.bin",
    ),
    (
        "key wrap aes-zero-pad",
        "strongroom key wrap aes-zero-pad --payload-filter attr.label=payments --wrapping-filter attr.label=kek --path out.bin",
    ),
    (
        "key wrap rsa-oaep",
        "strongroom key wrap rsa-oaep --payload-filter attr.label=payments --wrapping-filter attr.label=rsa \
         attr.class=public-key --hash-function sha256",
    ),
    (
        "key wrap rsa-aes",
        "strongroom key wrap rsa-aes --payload-filter attr.label=payments --wrapping-filter attr.label=rsa \
         attr.class=public-key --hash-function sha256",
    ),
    (
        "key wrap rsa-pkcs",
        "strongroom key wrap rsa-pkcs --payload-filter attr.label=payments --wrapping-filter attr.label=rsa attr.class=public-key",
    ),
    (
        "key unwrap aes-gcm",
        "strongroom key unwrap aes-gcm --filter attr.label=kek --data BASE64 --initial-vector 0x0102 --key-type-class aes --label again",
    ),
    (
        "key unwrap cloudhsm-aes-gcm",
        "strongroom key unwrap cloudhsm-aes-gcm --filter attr.label=kek --data BASE64 --key-type-class aes --label again",
    ),
    (
        "key unwrap aes-no-pad",
        "strongroom key unwrap aes-no-pad --filter attr.label=kek --data BASE64 --key-type-class aes --label again",
    ),
    (
        "key unwrap aes-pkcs5-pad",
        "strongroom key unwrap aes-pkcs5-pad --filter attr.label=kek --data-path out.bin --key-type-class aes --label again",
    ),
    (
        "key unwrap aes-zero-pad",
        "strongroom key unwrap aes-zero-pad --filter attr.label=kek --data-path out.bin --key-type-class aes --label again \
         --attributes encrypt=true decrypt=true",
    ),
    (
        "key unwrap rsa-oaep",
        "strongroom key unwrap rsa-oaep --filter attr.label=rsa attr.class=private-key --data BASE64 --hash-function sha256 \
         --key-type-class aes --label again",
    ),
    (
        "key unwrap rsa-aes",
        "strongroom key unwrap rsa-aes --filter attr.label=rsa attr.class=private-key --data-path out.bin --hash-function sha256 \
         --key-type-class aes --label again",
    ),
    (
        "key unwrap rsa-pkcs",
        "strongroom key unwrap rsa-pkcs --filter attr.label=rsa attr.class=private-key --data BASE64 --key-type-class aes --label again",
    ),
    ("key replicate", "strongroom key replicate --filter attr.label=payments"),
    (
        "key replicate",
        "strongroom key replicate --filter attr.label=payments --source-cluster-id default --destination-cluster-id clone",
    ),
    (
        "crypto sign ecdsa",
        "strongroom crypto sign ecdsa --key-filter attr.label=tls --hash-function sha256 --data-path letter",
    ),
    (
        "crypto sign rsa-pkcs",
        "strongroom crypto sign rsa-pkcs --key-filter attr.label=web --hash-function sha256 --data BASE64",
    ),
    (
        "crypto sign rsa-pkcs-pss",
        "strongroom crypto sign rsa-pkcs-pss --key-filter attr.label=web --hash-function sha256 --mgf mgf1-sha256 --salt-length 32 \
         --data BASE64",
    ),
    ("crypto sign ed25519", "strongroom crypto sign ed25519 --key-filter attr.label=ed --data-path letter"),
    (
        "crypto sign ed25519ph",
        "strongroom crypto sign ed25519ph --key-filter attr.label=ed --hash-function sha512 --data-path letter",
    ),
    ("crypto sign ml-dsa", "strongroom crypto sign ml-dsa --key-filter attr.label=pq --data-path letter"),
    (
        "crypto verify ecdsa",
        "strongroom crypto verify ecdsa --key-filter attr.label=tls --hash-function sha256 --data-path letter --signature BASE64",
    ),
    (
        "crypto verify rsa-pkcs",
        "strongroom crypto verify rsa-pkcs --key-filter attr.label=web --hash-function sha256 --data-path letter --signature-path letter.sig",
    ),
    (
        "crypto verify rsa-pkcs-pss",
        "strongroom crypto verify rsa-pkcs-pss --key-filter attr.label=web --hash-function sha256 --data-path letter --signature BASE64",
    ),
    (
        "crypto verify ed25519",
        "strongroom crypto verify ed25519 --key-filter attr.label=ed --data-path letter --signature-path letter.sig",
    ),
    (
        "crypto verify ed25519ph",
        "strongroom crypto verify ed25519ph --key-filter attr.label=ed --data-type digest --data BASE64 --signature BASE64",
    ),
    (
        "crypto verify ml-dsa",
        "strongroom crypto verify ml-dsa --key-filter attr.label=pq --data-path letter --signature-path letter.sig",
    ),
    ("quorum token-sign generate", "quorum token-sign generate --service registration --token register.json"),
    ("quorum token-sign generate", "quorum token-sign generate --service user --token token.json"),
    (
        "quorum token-sign generate",
        "quorum token-sign generate --service key-usage --token use.json --filter attr.label=payments",
    ),
    ("quorum token-sign sign", "strongroom quorum token-sign sign --token token.json --dry-run"),
    (
        "quorum token-sign sign",
        "strongroom quorum token-sign sign --token token.json --private-key olga.pem --approver olga",
    ),
    (
        "quorum token-sign sign",
        "strongroom quorum token-sign sign --token register.json --private-key olga.pem",
    ),
    ("quorum request", "strongroom quorum request bob.json"),
    ("quorum request", "strongroom quorum request use.json --service key-usage --filter attr.label=root"),
    ("quorum approve", "strongroom quorum approve bob.json --approver olga"),
    ("quorum approve", "strongroom quorum approve bob.json --approver olga --private-key olga.pem"),
    ("quorum register", "strongroom quorum register --private-key olga.pem --login-username olga"),
    ("quorum token-sign list", "quorum token-sign list"),
    ("quorum token-sign delete", "quorum token-sign delete --scope user"),
    ("quorum token-sign list-quorum-values", "strongroom quorum token-sign list-quorum-values"),
    ("quorum token-sign list-timeouts", "strongroom quorum token-sign list-timeouts"),
    (
        "quorum token-sign set-quorum-value",
        "strongroom quorum token-sign set-quorum-value --service user --value 2",
    ),
    (
        "quorum token-sign set-timeout",
        "strongroom quorum token-sign set-timeout --generated 300 --approved 120",
    ),
    ("login mfa-token-sign", "login --username bob --role crypto-user mfa-token-sign --token login.json"),
];

/// Returns the examples section for the help of a command such as `key list`, or `None` if it has no
/// examples.
pub(super) fn for_command(path: &str) -> Option<String> {
    let examples: Vec<&str> =
        EXAMPLES.iter().filter(|(command, _)| *command == path).map(|(_, example)| *example).collect();

    let heading = if examples.len() == 1 { "Example" } else { "Examples" };
    let mode = if examples.first()?.starts_with("strongroom") { "" } else { ", in `strongroom interactive`" };
    Some(format!("{heading}{mode}:\n  {}", examples.join("\n  ")))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::args::Arguments;

    #[test]
    fn every_example_is_a_command_of_its_place() {
        for (path, example) in EXAMPLES {
            assert!(
                path.split(' ').all(|word| words(example).contains(&word)),
                "{example} isn't about {path}"
            );
            check_line(example);
        }
    }

    /// Returns the words that the shell passes to `strongroom`.
    fn words(line: &str) -> Vec<&str> {
        let mut is_quoted = false;
        let words = line.split(|letter: char| {
            is_quoted ^= letter == '\'';
            letter.is_whitespace() && !is_quoted
        });
        let typed = words.filter(|word| !word.is_empty()).take_while(|word| !matches!(*word, "<" | ">"));
        typed.skip_while(|word| *word == "strongroom").collect()
    }

    fn check_line(line: &str) {
        let words = words(line);
        if let Err(error) = Arguments::command().try_get_matches_from(["strongroom"].iter().chain(&words)) {
            panic!("{line}: {error}");
        }
    }

    #[test]
    fn documented_commands_parse() {
        let mut count = 0;
        for page in crate::interface::pages() {
            let text = std::fs::read_to_string(page).expect("a text");
            // The indentation of a continued line would look like the gap before an explanation.
            let text = text.split("\\\n").map(str::trim_start).collect::<Vec<_>>().join(" ");
            let typed = text.lines().filter_map(|line| {
                line.strip_prefix("strongroom> ").or_else(|| line.strip_prefix("strongroom "))
            });
            for line in typed {
                // An explanation can follow the example on the same line.
                let line = line.split(" #").next().unwrap_or(line);
                let line = line.split_once("   ").map_or(line, |(line, _)| line.trim_end());
                if !line.contains("<<") && !line.contains('|') {
                    check_line(line);
                    count += 1;
                }
            }
        }
        assert!(count > 30, "only {count} lines were found");

        let page = crate::interface::page("reference/command-line.md");
        let inline =
            page.split('`').filter(|text| text.starts_with("strongroom ") && !text.contains("COMMAND"));
        let count = inline.map(check_line).count();
        assert!(count > 3, "only {count} examples were found");
    }
}
