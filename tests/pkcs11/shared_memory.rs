//! Memory that the module shares with the daemon: it's used, it isn't needed, and a host that takes its descriptors away
//! loses nothing.

use std::fs;
use std::io::ErrorKind;
use std::mem::forget;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use cryptoki_sys::{CKA_DECRYPT, CKA_ENCRYPT, CKA_VALUE, CKK_AES, CKO_SECRET_KEY};
use strongroom_model::{MechanismType, Params, ReturnCode};
use strongroom_testkit::{Cluster, wait_until};
use strongroom_tests::alone;
use strongroom_tests::raw::{Mechanism, Pair, Raw, Session, Template};

/// What the memory is called.
const NAME: &str = "memfd:strongroom";

fn mappings() -> usize {
    let maps = fs::read_to_string("/proc/self/maps").expect("/proc/self/maps");
    maps.lines().filter(|line| line.contains(NAME)).count()
}

/// The process's descriptors whose link says this.
fn descriptors(what: &str) -> Vec<RawFd> {
    let links = fs::read_dir("/proc/self/fd").expect("/proc/self/fd").flatten();
    let number = |link: PathBuf| {
        let target = fs::read_link(&link).unwrap_or_default();
        let wanted = target.to_string_lossy().contains(what);
        wanted.then(|| link.file_name()?.to_str()?.parse().ok()).flatten()
    };
    links.filter_map(|link| number(link.path())).collect()
}

fn sign_a_few(session: Session<'_>) {
    let pair = session.p256(false, "shared").expect("a key pair");
    sign_with(session, pair);
    session.destroy(pair.private).expect("C_DestroyObject");
}

fn sign_with(session: Session<'_>, pair: Pair) {
    for round in 0..100 {
        let signature = session.ecdsa(pair.private, &[round; 32]).expect("C_Sign");
        session.check_ecdsa(pair.public, &[round; 32], &signature).expect("C_Verify");
    }
}

#[test]
fn messages_go_by_memory_unless_the_configuration_says_no() {
    alone(|| {
        let cluster = Cluster::start();
        let raw = Raw::start(&cluster);
        sign_a_few(raw.logged_in(&cluster));
        assert!(mappings() > 0);
        raw.finalize().expect("C_Finalize");
        assert_eq!((mappings(), descriptors(NAME).len()), (0, 0), "something was left behind");

        let mut config = fs::read_to_string(cluster.config()).expect("client.toml");
        config = config.replace("[[cluster]]", "[[cluster]]\nshared_memory = false");
        fs::write(cluster.config(), config).expect("client.toml");
        raw.initialize().expect("C_Initialize");
        sign_a_few(raw.logged_in(&cluster));
        assert_eq!(mappings(), 0);
    });
}

/// The first message of a length has no room in the data area yet, the second one has. The longest goes in parts.
#[test]
fn long_data_of_more_threads_than_cores_gives_each_its_own_result() {
    const KEY: [u8; 32] = [5; 32];
    const IV: [u8; 12] = [6; 12];
    alone(|| {
        let cluster = Cluster::start();
        let raw = Raw::start(&cluster);
        let template = Template::key(CKO_SECRET_KEY, CKK_AES).bytes(CKA_VALUE, KEY);
        let key = raw.logged_in(&cluster).create(&template.may(&[CKA_ENCRYPT, CKA_DECRYPT])).expect("a key");
        let check = |session: Session<'_>, data: &[u8]| {
            let gcm = Mechanism::gcm(&IV, &[], 128);
            let params = Params::Gcm { iv: IV.into(), aad: [].into(), tag_bits: 128 };
            let spec = MechanismType::AES_GCM.spec().expect("a known mechanism");
            let mut expected =
                strongroom_crypto::aes::encrypt(&KEY, spec, &params, data).expect("AES-GCM").to_vec();
            for _ in 0..2 {
                session.encrypt_init(&gcm, key).expect("C_EncryptInit");
                assert!(session.encrypt(data).expect("C_Encrypt") == expected, "{} bytes", data.len());
                session.decrypt_init(&gcm, key).expect("C_DecryptInit");
                assert!(session.decrypt(&expected).expect("C_Decrypt") == data, "{} bytes", data.len());
            }
            expected[0] ^= 1;
            session.decrypt_init(&gcm, key).expect("C_DecryptInit");
            assert_eq!(session.decrypt(&expected).err(), Some(ReturnCode::ENCRYPTED_DATA_INVALID));
        };
        std::thread::scope(|scope| {
            for thread in 1..=6u8 {
                let (raw, check) = (&raw, &check);
                scope.spawn(move || {
                    let longest = if thread == 1 { (4 << 20) + 5 } else { 150_000 };
                    let session = raw.open().expect("C_OpenSession");
                    for len in [8175, 8176, 8191, 8192, 16_384, 65_270, 65_536, 140_001, longest, 9000] {
                        check(session, &[thread, 1, 2, 3, 4, 5, 6].repeat(len / 7 + 1)[..len]);
                    }
                });
            }
        });
    });
}

#[test]
fn host_may_replace_module_descriptors() {
    alone(|| {
        let cluster = Cluster::start();
        let (stranger, far) = UnixStream::pair().expect("a pair of sockets");
        let mut hosts = descriptors("socket:");
        let mut replace_ours = || {
            let mut ours = descriptors("socket:");
            ours.retain(|socket| !hosts.contains(socket));
            ours.extend(descriptors(NAME));
            assert!(ours.len() >= 2, "a socket and the memory: {ours:?}");
            for number in ours {
                // SAFETY: the number is a descriptor's, which is replaced, and forgotten instead of closed.
                let mut place = unsafe { OwnedFd::from_raw_fd(number) };
                rustix::io::dup2(&stranger, &mut place).expect("dup2");
                forget(place);
                hosts.push(number);
            }
        };
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let token = session.p256(true, "token").expect("a key pair");
        sign_with(session, token);

        replace_ours();
        wait_until("the connections have ended", Duration::from_secs(30), || {
            cluster.nodes().iter().all(|node| node.connections == 0)
        });
        sign_a_few(session);

        // A connection lasts until one end sleeps at its socket, and session keys end with it. So these calls use a token key.
        replace_ours();
        sign_with(session, token);
        // Long enough for either end to sleep at its socket.
        std::thread::sleep(Duration::from_millis(50));
        sign_with(session, token);
        raw.finalize().expect("C_Finalize");
        let open = descriptors("socket:");
        assert!(hosts.iter().all(|socket| open.contains(socket)), "of {hosts:?}, only {open:?} are left");
        drop(stranger);
        far.set_nonblocking(true).expect("O_NONBLOCK");
        let said = std::io::Read::read(&mut &far, &mut [0; 1]).expect_err("a word from the module");
        assert_eq!(said.kind(), ErrorKind::WouldBlock, "the host's descriptors were closed");
    });
}
