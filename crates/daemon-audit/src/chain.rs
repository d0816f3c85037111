//! Chains and authenticates the records of a stream, which is one node's audit log.
//!
//! Each record is a line of the form `{...,"previous":"HASH","mac":"MAC"}`. `HASH` is the SHA-256 of the
//! previous line, or zeros in the first record. `MAC` is the HMAC-SHA-256 (FIPS 198-1) of a domain separator
//! and everything before `,"mac"`.
//!
//! A stream's [`Head`] identifies its last record, and is also a line with a MAC. Records and heads use
//! different domain separators, so a head can't be passed off as a record.

use serde::{Deserialize, Serialize};
use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::{digest, mac};
use strongroom_model::{Blob, Hash as HashAlgorithm, hex};

use super::line::{Description, RecordPosition};
use super::record::Record;

/// The SHA-256 of a line without its newline.
pub(super) type Hash = [u8; 32];

/// The value of `previous` in the first record of a stream.
pub(super) const INITIAL_HASH: Hash = [0; 32];

/// The placeholder that a stored head has instead of a sequence number while its stream is empty.
const NO_RECORDS: u64 = u64::MAX;
/// The text that precedes the MAC in a line.
const MAC_PREFIX: &str = ",\"mac\":\"";
const RECORD_DOMAIN: &[u8] = b"strongroom audit record\0";
const HEAD_DOMAIN: &[u8] = b"strongroom audit head\0";
/// The initial capacity of the buffer for a line, in bytes.
const LINE_CAPACITY: usize = 1000;

/// The key that authenticates the audit logs of a data directory.
#[derive(Clone)]
pub struct ChainKey(Blob);

/// The identity of a stream's last record. It's stored separately, so that truncation can be detected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Head {
    /// The name of the stream.
    pub(super) hsm: String,
    /// The sequence number of the last record; `None` if there is none.
    pub(super) sequence: Option<u64>,
    /// The last record's hash.
    pub(super) hash: Hash,
}

/// The stored form of a head. All heads of a stream have the same length, so one small write replaces a head.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct HeadLine {
    hsm: String,
    /// The sequence number of the last record, as `0x` and 16 hexadecimal digits.
    head: String,
    hash: String,
}

impl ChainKey {
    /// Derives the key from the root key of the data directory.
    pub fn derive(root_key: &SealingKey) -> Self {
        Self(root_key.derive("audit log").to_bytes())
    }

    /// Creates a key from the result of [`Self::into_bytes`].
    pub const fn from_bytes(bytes: Blob) -> Self {
        Self(bytes)
    }

    /// Returns the raw key. The daemon sends it to `strongroom audit verify` when its owner runs that
    /// command.
    pub fn into_bytes(self) -> Blob {
        self.0
    }

    /// Returns the authenticated line of a record, without a newline.
    pub(super) fn seal(&self, description: &Description, position: &RecordPosition<'_>) -> Vec<u8> {
        self.seal_line(RECORD_DOMAIN, |line| description.write_record(position, line))
    }

    /// Parses the line of a record. Returns `None` unless the line is a record with a valid MAC.
    pub(super) fn open(&self, line: &[u8]) -> Option<Record> {
        serde_json::from_str(&self.open_line(RECORD_DOMAIN, line)?).ok()
    }

    /// Returns the authenticated line of a head, including the newline.
    pub(super) fn seal_head(&self, head: &Head) -> Vec<u8> {
        let content = HeadLine {
            hsm: head.hsm.clone(),
            head: format!("{:#018x}", head.sequence.unwrap_or(NO_RECORDS)),
            hash: hex(&head.hash),
        };

        let mut line = self.seal_line(HEAD_DOMAIN, |line| {
            serde_json::to_writer(&mut *line, &content).expect("strings can be written as JSON");
            // Remove the closing brace, because the MAC follows as the object's last member.
            line.pop();
        });
        line.push(b'\n');
        line
    }

    /// Parses the line of a head. Returns `None` unless the line is a head with a valid MAC.
    pub(super) fn open_head(&self, line: &[u8]) -> Option<Head> {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let json = self.open_line(HEAD_DOMAIN, line)?;
        let HeadLine { hsm, head, hash } = serde_json::from_str(&json).ok()?;

        let sequence = match parse_sequence(&head)? {
            NO_RECORDS => None,
            sequence => Some(sequence),
        };
        Some(Head { hsm, sequence, hash: parse_hash(&hash)? })
    }

    /// Builds a line that ends with its MAC. `write_json` must append a JSON object without the closing
    /// brace.
    fn seal_line(&self, domain: &[u8], write_json: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut line = Vec::with_capacity(LINE_CAPACITY);
        line.extend_from_slice(domain);
        write_json(&mut line);
        let mac = self.mac(&[&line]);

        // Remove the domain separator, which is only an input of the MAC and isn't stored.
        line.drain(..domain.len());
        line.extend_from_slice(MAC_PREFIX.as_bytes());
        line.extend_from_slice(mac.as_bytes());
        line.extend_from_slice(b"\"}");
        line
    }

    /// Checks the MAC of a line, and returns the line's JSON object without the member `mac`.
    fn open_line(&self, domain: &[u8], line: &[u8]) -> Option<String> {
        let text = str::from_utf8(line).ok()?;
        let (content, rest) = text.rsplit_once(MAC_PREFIX)?;
        let stored_mac = rest.strip_suffix("\"}")?;

        // The comparison needn't take constant time: every user who can run it can also read the key.
        if stored_mac != self.mac(&[domain, content.as_bytes()]) {
            return None;
        }
        Some(format!("{content}}}"))
    }

    /// Returns the MAC of the concatenated parts, in hexadecimal.
    fn mac(&self, parts: &[&[u8]]) -> String {
        hex(&mac::hmac(HashAlgorithm::Sha256, &self.0, parts))
    }
}

impl std::fmt::Debug for ChainKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ChainKey")
    }
}

/// Hashes a line, which must not include its newline.
pub(super) fn hash(line: &[u8]) -> Hash {
    let mut hash = Hash::default();
    hash.copy_from_slice(&digest::digest(HashAlgorithm::Sha256, &[line]));
    hash
}

/// Returns the sequence number in the line of a head, without checking the line's MAC.
pub(super) fn unverified_head_sequence(line: &[u8]) -> Option<u64> {
    let members: serde_json::Value = serde_json::from_slice(line).ok()?;
    parse_sequence(members["head"].as_str()?)
}

fn parse_sequence(text: &str) -> Option<u64> {
    u64::from_str_radix(text.strip_prefix("0x")?, 16).ok()
}

/// Parses a hash from lowercase hexadecimal digits.
pub(super) fn parse_hash(text: &str) -> Option<Hash> {
    // Reject uppercase digits. If a hash had two valid spellings, a changed byte could go undetected.
    if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return None;
    }
    strongroom_model::parse_hex(text)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use strongroom_model::{Role, UserName};
    use strongroom_node::audit::{Event, HsmReturn, opcode};

    use super::*;

    #[test]
    fn head_round_trips_with_fixed_length() {
        let key = ChainKey::derive(&SealingKey::generate());
        let head = |sequence| Head { hsm: "0123456789abcdef-0".to_owned(), sequence, hash: hash(b"x") };
        let line = key.seal_head(&head(Some(0)));
        assert_eq!(line.len(), key.seal_head(&head(None)).len());
        assert_eq!(key.open_head(&line), Some(head(Some(0))));
        assert_eq!(key.open_head(&key.seal_head(&head(None))), Some(head(None)));
        assert_eq!(key.open_head(&line[..line.len() - 1]), Some(head(Some(0))));
        assert_eq!(ChainKey::derive(&SealingKey::generate()).open_head(&line), None);
        assert!(key.open(&line[..line.len() - 1]).is_none());
        for at in 0..line.len() - 1 {
            let mut changed = line.clone();
            changed[at] ^= 1;
            assert_eq!(key.open_head(&changed), None, "byte {at}");
        }
    }

    #[test]
    fn hash_round_trips_through_hex() {
        let bytes = hash(b"digits");
        assert_eq!(parse_hash(&hex(&bytes)), Some(bytes));
        assert_eq!(parse_hash(&hex(&bytes).to_uppercase()), None);
        assert_eq!(parse_hash("00"), None);
    }

    /// The root key of `tests/released/1`, and lines of a log in it.
    const ROOT: [u8; 32] = [
        0xb6, 0xa3, 0x26, 0x3c, 0xf9, 0x88, 0x54, 0x1b, 0x2d, 0xdd, 0xe6, 0x13, 0x12, 0xe0, 0x03, 0xc1, 0x2a,
        0x40, 0x3b, 0xcd, 0xb1, 0x1d, 0x61, 0x94, 0xca, 0xb6, 0xdc, 0xe7, 0x29, 0xfc, 0x9b, 0xdf,
    ];
    const USER: &str = concat!(
        r#"{"hsm":"41e9b48edd5b63c6-0","time_usecs":1797852881508548,"version":"1.0","sequence":6,"reboot_counter":"#,
        r#"0,"command_type":"CN_MGMT_CMD (0x0)","opcode":"CN_LOGIN (0xd)","user_id":11824053,"session_user":"crypto"#,
        r#"-user:app","session_handle":16793602,"response":"0:HSM Return: SUCCESS","log_type":"MGMT_USER_DETAILS_LO"#,
        r#"G (2)","user_name":"app","user_type":"CN_CRYPTO_USER (1)","previous":"f80ab3b3bdc415539f445f7c8510a928be"#,
        r#"27a4a17f1169893aeacf676337709d","mac":"2d5e41aa9bfe5cfcdd9b676bc178b96592ccd6e536e84141fe89220b68770d9e""#,
        r#"}"#,
    );
    const KEY: &str = concat!(
        r#"{"hsm":"41e9b48edd5b63c6-0","time_usecs":1797852881525987,"version":"1.0","sequence":7,"reboot_counter":"#,
        r#"0,"command_type":"CN_MGMT_CMD (0x0)","opcode":"CN_GENERATE_KEY_PAIR (0x19)","user_id":11824053,"session_"#,
        r#"user":"crypto-user:app","session_handle":16793602,"response":"0:HSM Return: SUCCESS","log_type":"MGMT_KE"#,
        r#"Y_DETAILS_LOG (1)","secret_key_handle":2,"public_key_handle":1,"previous":"eec3d62b94d604b5d7fe50ebc8af3"#,
        r#"f217873f1407d47eaaa58d34555c950a25a","mac":"f8edab38fa75bfe1ae186576458f5a8c943fdcd31242ef72929ffdc3a137"#,
        r#"c04b"}"#,
    );
    const LAST: &str = concat!(
        r#"{"hsm":"41e9b48edd5b63c6-0","head":"0x000000000000000b","hash":"f2e4942b3e1adb5cfe93ef267c0b83683a04aea1"#,
        r#"56824bb83bf39445b208cba2","mac":"d60cc400ba8acba11d88e067a9880d18af624849238cbb14caae1fdad68b6ed8"}"#,
    );

    #[test]
    fn line_format_is_stable() {
        let key = ChainKey::derive(&SealingKey::from_bytes(Blob::from(ROOT)).unwrap());
        let app = (Role::CryptoUser, "app".parse::<UserName>().unwrap());
        let login = Event {
            opcode: opcode::LOGIN,
            session: 16_793_602,
            actor: Some(app.clone()),
            outcome: HsmReturn::SUCCESS,
            keys: None,
            user: Some((app.0, Some(app.1))),
            note: None,
        };
        let pair =
            Event { opcode: opcode::GENERATE_KEY_PAIR, keys: Some((2, 1)), user: None, ..login.clone() };
        for (line, event) in [(USER, login), (KEY, pair)] {
            let record = key.open(line.as_bytes()).unwrap();
            let Record { time_usecs, sequence, reboot_counter, .. } = record;
            let (hsm, previous) = (&record.hsm, &parse_hash(&record.previous).unwrap());
            let position = RecordPosition { hsm, time_usecs, sequence, reboot_counter, previous };
            assert_eq!(String::from_utf8(key.seal(&Description::new(&event), &position)).unwrap(), line);
        }
        let head = key.open_head(LAST.as_bytes()).unwrap();
        assert_eq!(String::from_utf8(key.seal_head(&head)).unwrap(), format!("{LAST}\n"));
    }
}
