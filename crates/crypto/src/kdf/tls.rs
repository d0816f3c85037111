//! The derivations and MACs of SSL 3.0 and TLS 1.0 to 1.2: master secrets, connection keys, exported keys and
//! `Finished` messages (RFCs 2246, 5246, 5705, 6101 and 7627; PKCS#11 3.2 sections 6.39 and 6.40).
//!
//! Throughout this file, an optional `hash` selects the PRF: `Some` is the PRF of TLS 1.2 with that hash, and
//! `None` is the PRF of TLS 1.0 and 1.1, which combines MD5 and SHA-1.

use strongroom_model::algorithm_sizes::MIN_TLS_FINISHED;
use strongroom_model::{
    Algorithm, Blob, ConnectionSizes, Error, Hash, MechanismSpec, Params, Randoms, Result, ReturnCode, Tls,
    limits,
};

use super::{missing_len, validated_len};
use crate::digest::digest_into;
use crate::ffi::derive as ffi;
use crate::operations::family::{DerivationRequest, Derived, KeyGeneration, bad_params, wrong_params};
use crate::random;

/// The length of every master secret, and of a premaster secret for RSA key exchange, in bytes.
const SECRET_LEN: usize = 48;
/// The minimum length of an SSL 3.0 record MAC in bytes (PKCS#11 3.2 section 6.39).
const MIN_RECORD_MAC_LEN: u32 = 4;
/// The maximum output of SSL 3.0's derivation in bytes: one MD5 digest for each letter from A to Z.
const MAX_SSL3_OUTPUT_LEN: usize = 26 * 16;
/// The byte that pads the key in the inner hash of an SSL 3.0 record MAC (`pad_1` in RFC 6101).
const INNER_PAD: u8 = 0x36;
/// The byte that pads the key in the outer hash of an SSL 3.0 record MAC (`pad_2` in RFC 6101).
const OUTER_PAD: u8 = 0x5c;

/// Runs any SSL or TLS derivation. `base` is the value of the base key, such as a premaster or master secret.
pub(super) fn derive(
    spec: &MechanismSpec,
    base: &[u8],
    params: &Tls,
    request: &DerivationRequest<'_>,
) -> Result<Derived> {
    use Algorithm as A;

    match (spec.algorithm, params) {
        (A::Ssl3Master | A::Ssl3MasterDh, Tls::Master { hash, randoms }) => {
            check_hash(spec, *hash)?;
            master_secret(spec, base, request, |out| ssl3_kdf(base, &randoms.client, &randoms.server, out))
        }
        (
            A::TlsMaster | A::TlsMasterDh | A::Tls12Master | A::Tls12MasterDh,
            Tls::Master { hash, randoms },
        ) => {
            check_hash(spec, *hash)?;
            master_secret(spec, base, request, |out| {
                Ok(ffi::tls_prf(*hash, base, b"master secret", &randoms.client, &randoms.server, out)?)
            })
        }
        (A::Tls12ExtendedMaster | A::Tls12ExtendedMasterDh, Tls::ExtendedMaster { hash, session_hash }) => {
            check_hash(spec, *hash)?;
            master_secret(spec, base, request, |out| {
                prf(*hash, base, b"extended master secret", session_hash, out)
            })
        }
        (
            A::Ssl3KeyAndMac | A::TlsKeyAndMac | A::Tls12KeyAndMac | A::Tls12KeySafe,
            Tls::Connection { hash, randoms, sizes },
        ) => {
            check_hash(spec, *hash)?;
            connection_keys(spec, *hash, base, randoms, *sizes)
        }
        (A::TlsPrf, Tls::Prf { label, seed, len }) => {
            // This mechanism creates no key, and returns the PRF's output to the application.
            let mut output = Blob::zeroed(validated_len(*len as usize, limits::MAX_SECRET)?);
            prf(None, base, label, seed, &mut output)?;
            Ok(Derived { keys: Vec::new(), output })
        }
        (A::TlsKdf, Tls::Exporter { hash, label, randoms, context }) => {
            let mut key =
                Blob::zeroed(validated_len(request.len.ok_or_else(missing_len)?, limits::MAX_SECRET)?);
            let seed = exporter_seed(spec, randoms, context.as_deref())?;
            prf(*hash, base, label, &seed, &mut key)?;
            Ok(Derived::from_key(key))
        }
        _ => Err(wrong_params(spec.name)),
    }
}

/// Generates a premaster secret for RSA key exchange: the client's protocol version, followed by random
/// bytes.
pub(super) fn pre_master(keygen: &KeyGeneration<'_>, params: &Tls, len: Option<usize>) -> Result<Derived> {
    let Tls::Version(version) = params else { return Err(wrong_params(keygen.spec.name)) };
    let len = len.unwrap_or(SECRET_LEN);
    keygen.check_len(len, len == SECRET_LEN)?;

    let mut key = random::blob(SECRET_LEN);
    key[..2].copy_from_slice(version);
    Ok(Derived::from_key(key))
}

/// The validated parameters of a MAC mechanism of SSL or TLS. `len` is the length of the MAC in bytes.
pub(super) enum MacParams {
    /// The verify data of a `Finished` message. `hash` is the PRF's hash, or `None` before TLS 1.2.
    Finished { hash: Option<Hash>, len: u32, is_server: bool },
    /// The MAC of an SSL 3.0 record.
    Record { hash: Hash, len: u32 },
}

/// Validates the parameters of an SSL or TLS MAC mechanism.
pub(super) fn mac_params(spec: &MechanismSpec, params: &Params) -> Result<MacParams> {
    match (spec.algorithm, spec.hash, params) {
        (Algorithm::TlsMac, _, Params::Tls(Tls::Finished { hash, len, server }))
            if (MIN_TLS_FINISHED..=limits::MAX_SECRET as u32).contains(len) =>
        {
            Ok(MacParams::Finished { hash: *hash, len: *len, is_server: *server })
        }
        (Algorithm::Ssl3Mac, Some(hash), Params::MacLen(len))
            if (MIN_RECORD_MAC_LEN..=hash.len() as u32).contains(len) =>
        {
            Ok(MacParams::Record { hash, len: *len })
        }
        _ => Err(wrong_params(spec.name)),
    }
}

/// Computes the verify data of a `Finished` message from the handshake hash in `data`, or the MAC of an SSL
/// 3.0 record (RFC 6101 section 5.2.3.1).
pub(super) fn mac(spec: &MechanismSpec, secret: &[u8], params: &Params, data: &[u8]) -> Result<Blob> {
    match mac_params(spec, params)? {
        MacParams::Finished { hash, len, is_server } => {
            let mut mac = Blob::zeroed(len as usize);
            let label: &[u8] = if is_server { b"server finished" } else { b"client finished" };
            prf(hash, secret, label, data, &mut mac)?;
            Ok(mac)
        }
        MacParams::Record { hash, len } => {
            // SSL 3.0 pads the key with 48 bytes for MD5, and with 40 bytes for SHA-1.
            let pad_len = if hash == Hash::Md5 { 48 } else { 40 };
            let mut inner = Blob::zeroed(hash.len());
            digest_into(hash, &[secret, &[INNER_PAD; 48][..pad_len], data], &mut inner);

            let mut mac = Blob::zeroed(hash.len());
            digest_into(hash, &[secret, &[OUTER_PAD; 48][..pad_len], &inner], &mut mac);
            mac.truncate(len as usize);
            Ok(mac)
        }
    }
}

/// Checks that the parameters name a hash if and only if the mechanism belongs to TLS 1.2. Without this
/// check, a key that allows only one version's mechanisms could be used with the other version's PRF.
fn check_hash(spec: &MechanismSpec, hash: Option<Hash>) -> Result<()> {
    let is_tls12 = matches!(
        spec.algorithm,
        Algorithm::Tls12Master
            | Algorithm::Tls12MasterDh
            | Algorithm::Tls12ExtendedMaster
            | Algorithm::Tls12ExtendedMasterDh
            | Algorithm::Tls12KeyAndMac
            | Algorithm::Tls12KeySafe
    );
    if hash.is_some() == is_tls12 { Ok(()) } else { Err(wrong_params(spec.name)) }
}

/// Derives a master secret, whose bytes `fill` computes. For RSA key exchange, the result also has the
/// client's protocol version as its output. A Diffie-Hellman premaster secret contains no version.
fn master_secret(
    spec: &MechanismSpec,
    premaster: &[u8],
    request: &DerivationRequest<'_>,
    fill: impl FnOnce(&mut [u8]) -> Result<()>,
) -> Result<Derived> {
    let is_dh = matches!(
        spec.algorithm,
        Algorithm::Ssl3MasterDh
            | Algorithm::TlsMasterDh
            | Algorithm::Tls12MasterDh
            | Algorithm::Tls12ExtendedMasterDh
    );
    let version = if is_dh { Blob::new() } else { client_version(spec, premaster)? };

    let mut key = Blob::zeroed(SECRET_LEN);
    fill(&mut key)?;

    if let Some(len) = request.len
        && len != SECRET_LEN
    {
        let message = format!("a master secret has {SECRET_LEN} bytes, not {len}");
        return Err(Error::new(ReturnCode::KEY_SIZE_RANGE, message));
    }
    Ok(Derived { keys: vec![key], output: version })
}

/// Returns the protocol version at the start of a premaster secret for RSA key exchange.
///
/// If the first two bytes aren't a known version, the result is two zeros instead. The base key is then some
/// other secret, whose bytes must not be revealed to the application.
fn client_version(spec: &MechanismSpec, premaster: &[u8]) -> Result<Blob> {
    if premaster.len() != SECRET_LEN {
        return Err(Error::new(
            ReturnCode::KEY_SIZE_RANGE,
            format!("{} takes a premaster secret of {SECRET_LEN} bytes, not {}", spec.name, premaster.len()),
        ));
    }

    // SSL 3.0 to TLS 1.3 have the versions 3.0 to 3.4. DTLS 1.0 and 1.2 have 0xfeff and 0xfefd.
    let starts_with_version = matches!(premaster, [3, 0..=4, ..] | [0xfe, 0xfd | 0xff, ..]);
    Ok(if starts_with_version { Blob::from(&premaster[..2]) } else { Blob::from([0, 0]) })
}

/// Derives the keys of a connection in this order: client MAC key, server MAC key, client cipher key, server
/// cipher key. Keys of length 0 are omitted. The two initialization vectors aren't keys, and are returned in
/// [`Derived::output`].
fn connection_keys(
    spec: &MechanismSpec,
    hash: Option<Hash>,
    master: &[u8],
    randoms: &Randoms,
    sizes: ConnectionSizes,
) -> Result<Derived> {
    let mac_len = sizes.mac as usize;
    let key_len = sizes.key as usize;
    // `CKM_TLS12_KEY_SAFE_DERIVE` must not return initialization vectors, so it ignores their requested size.
    let iv_len = if spec.algorithm == Algorithm::Tls12KeySafe { 0 } else { sizes.iv as usize };
    if mac_len.max(key_len).max(iv_len) > limits::MAX_SECRET || mac_len + key_len == 0 {
        return Err(bad_params(format!("keys of a connection have 1 to {} bytes", limits::MAX_SECRET)));
    }

    let mut key_block = Blob::zeroed(2 * (mac_len + key_len + iv_len));
    if spec.algorithm == Algorithm::Ssl3KeyAndMac {
        ssl3_kdf(master, &randoms.server, &randoms.client, &mut key_block)?;
    } else {
        ffi::tls_prf(hash, master, b"key expansion", &randoms.server, &randoms.client, &mut key_block)?;
    }

    let mut remaining = &key_block[..];
    let mut keys = Vec::new();
    for len in [mac_len, mac_len, key_len, key_len].into_iter().filter(|len| *len > 0) {
        let (key, rest) = remaining.split_at(len);
        keys.push(Blob::from(key));
        remaining = rest;
    }
    Ok(Derived { keys, output: Blob::from(remaining) })
}

/// Builds the PRF's seed for a keying material exporter (RFC 5705): both random values, followed by the
/// length-prefixed context if there is a context.
fn exporter_seed(spec: &MechanismSpec, randoms: &Randoms, context: Option<&[u8]>) -> Result<Blob> {
    let mut seed = Blob::from(randoms.client.as_slice());
    seed.extend(&randoms.server);

    if let Some(context) = context {
        let len = u16::try_from(context.len()).map_err(|_| wrong_params(spec.name))?;
        seed.extend(&len.to_be_bytes());
        seed.extend(context);
    }
    Ok(seed)
}

/// Fills `out` with the PRF of TLS 1.2, or with the PRF of TLS 1.0 and 1.1 if `hash` is `None`.
fn prf(hash: Option<Hash>, secret: &[u8], label: &[u8], seed: &[u8], out: &mut [u8]) -> Result<()> {
    Ok(ffi::tls_prf(hash, secret, label, seed, &[], out)?)
}

/// Fills `out` with the derivation of SSL 3.0 (RFC 6101 sections 6.1 and 6.2.2). Each block is
/// `MD5(secret + SHA1(letters + secret + random1 + random2))`, where `letters` is "A", "BB", "CCC" and so on.
fn ssl3_kdf(secret: &[u8], random1: &[u8], random2: &[u8], out: &mut [u8]) -> Result<()> {
    if out.len() > MAX_SSL3_OUTPUT_LEN {
        return Err(Error::new(
            ReturnCode::KEY_SIZE_RANGE,
            format!("SSL 3.0 gives {MAX_SSL3_OUTPUT_LEN} bytes for a connection at most, not {}", out.len()),
        ));
    }

    for (count, block) in (1..).zip(out.chunks_mut(Hash::Md5.len())) {
        let letters = vec![b'A' + count as u8 - 1; count];
        let mut inner = Blob::zeroed(Hash::Sha1.len());
        digest_into(Hash::Sha1, &[&letters, secret, random1, random2], &mut inner);

        let mut outer = Blob::zeroed(Hash::Md5.len());
        digest_into(Hash::Md5, &[secret, &inner], &mut outer);
        block.copy_from_slice(&outer[..block.len()]);
    }
    Ok(())
}
