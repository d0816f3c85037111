//! Hash functions: SHA-1 and SHA-2 (FIPS 180-4), SHA-3 (FIPS 202), MD5 (RFC 1321).

use strongroom_model::Hash;

use crate::ffi::mac as ffi;
use crate::ffi::shake::Shake;

/// The panic message for a failed hash. AWS-LC's hash functions fail only when memory is exhausted, which is
/// also fatal for Rust's own allocations.
const OUT_OF_MEMORY: &str = "no memory for a digest";

/// Returns the digest of the concatenated parts.
pub fn digest(hash: Hash, parts: &[&[u8]]) -> Vec<u8> {
    let mut out = vec![0; hash.len()];
    digest_into(hash, parts, &mut out);
    out
}

/// Writes the digest of the concatenated parts to `out`, which must have the hash's length.
pub(crate) fn digest_into(hash: Hash, parts: &[&[u8]], out: &mut [u8]) {
    // A single part needs only one call to AWS-LC.
    if let [data] = parts {
        return ffi::digest(hash, data, out).expect(OUT_OF_MEMORY);
    }

    let mut digest = ffi::Digest::new(hash).expect(OUT_OF_MEMORY);
    for part in parts {
        digest.update(part).expect(OUT_OF_MEMORY);
    }
    digest.finish(out).expect(OUT_OF_MEMORY);
}

/// Returns the DER encoding of a hash's object identifier, including the tag and the length.
pub(crate) fn oid(hash: Hash) -> &'static [u8] {
    match hash {
        // 1.2.840.113549.2.5
        Hash::Md5 => &[0x06, 0x08, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x02, 0x05],
        // 1.3.14.3.2.26
        Hash::Sha1 => &[0x06, 0x05, 0x2b, 0x0e, 0x03, 0x02, 0x1a],
        Hash::Sha256 => &const { nist_oid(1) },
        Hash::Sha384 => &const { nist_oid(2) },
        Hash::Sha512 => &const { nist_oid(3) },
        Hash::Sha224 => &const { nist_oid(4) },
        Hash::Sha512_224 => &const { nist_oid(5) },
        Hash::Sha512_256 => &const { nist_oid(6) },
        Hash::Sha3_224 => &const { nist_oid(7) },
        Hash::Sha3_256 => &const { nist_oid(8) },
        Hash::Sha3_384 => &const { nist_oid(9) },
        Hash::Sha3_512 => &const { nist_oid(10) },
    }
}

/// Returns the DER encoding of a SHAKE variant's object identifier, including the tag and the length.
pub(crate) fn shake_oid(shake: Shake) -> &'static [u8] {
    match shake {
        Shake::Shake128 => &const { nist_oid(11) },
        Shake::Shake256 => &const { nist_oid(12) },
    }
}

/// Encodes the object identifier 2.16.840.1.101.3.4.2.`last_arc`, which belongs to one of NIST's hashes.
const fn nist_oid(last_arc: u8) -> [u8; 11] {
    [0x06, 0x09, 0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02, last_arc]
}

/// An incremental hash computation, for data that arrives in parts.
pub struct DigestStream {
    digest: ffi::Digest,
    hash: Hash,
}

impl DigestStream {
    /// Starts a computation with the given hash function.
    pub fn open(hash: Hash) -> Self {
        Self { digest: ffi::Digest::new(hash).expect(OUT_OF_MEMORY), hash }
    }

    /// Hashes the next part of the data.
    pub fn update(&mut self, data: &[u8]) {
        self.digest.update(data).expect(OUT_OF_MEMORY);
    }

    /// Returns the digest of all parts.
    pub fn finish(self) -> Vec<u8> {
        let mut out = vec![0; self.hash.len()];
        self.digest.finish(&mut out).expect(OUT_OF_MEMORY);
        out
    }
}

/// Returns the `CKA_CHECK_VALUE` that AWS CloudHSM assigns to both keys of a pair: the first three bytes of
/// the SHA-1 of the DER SubjectPublicKeyInfo.
pub fn check_value_of_public_key(public_key_info: &[u8]) -> [u8; 3] {
    sha1_check_value(public_key_info)
}

/// Returns the first three bytes of the SHA-1 of `data`, for use as `CKA_CHECK_VALUE`.
pub(crate) fn sha1_check_value(data: &[u8]) -> [u8; 3] {
    let hash = digest(Hash::Sha1, &[data]);
    [hash[0], hash[1], hash[2]]
}

#[cfg(test)]
mod tests {
    use strongroom_model::hex;

    use super::*;

    /// The standards' example message "abc", and the empty one.
    #[test]
    fn known_answers() {
        let answers = [
            (Hash::Sha1, "a9993e364706816aba3e25717850c26c9cd0d89d"),
            (Hash::Sha224, "23097d223405d8228642a477bda255b32aadbce4bda0b3f7e36c9da7"),
            (Hash::Sha256, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
            (
                Hash::Sha384,
                "cb00753f45a35e8bb5a03d699ac65007272c32ab0eded1631a8b605a43ff5bed\
                 8086072ba1e7cc2358baeca134c825a7",
            ),
            (
                Hash::Sha512,
                "ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a\
                 2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f",
            ),
            (Hash::Sha512_224, "4634270f707b6a54daae7530460842e20e37ed265ceee9a43e8924aa"),
            (Hash::Sha512_256, "53048e2681941ef99b2e29b76b4c7dabe4c2d0c634fc6d46e0e2f13107e7af23"),
            (Hash::Sha3_224, "e642824c3f8cf24ad09234ee7d3c766fc9a3a5168d0c94ad73b46fdf"),
            (Hash::Sha3_256, "3a985da74fe225b2045c172d6bd390bd855f086e3e9d525b46bfe24511431532"),
            (
                Hash::Sha3_384,
                "ec01498288516fc926459f58e2c6ad8df9b473cb0fc08c2596da7cf0e49be4b2\
                 98d88cea927ac7f539f1edf228376d25",
            ),
            (
                Hash::Sha3_512,
                "b751850b1a57168a5693cd924b6b096e08f621827444f70d884f5d0240d2712e\
                 10e116e9192af3c91a7ec57647e3934057340b4cf408d5a56592f8274eec53f0",
            ),
            (Hash::Md5, "900150983cd24fb0d6963f7d28e17f72"),
        ];
        for (hash, expected) in answers {
            assert_eq!(hex(&digest(hash, &[b"abc"])), expected, "{hash:?}");
            assert_eq!(hex(&digest(hash, &[b"a", b"", b"bc"])), expected, "{hash:?}");
        }
        assert_eq!(hex(&digest(Hash::Sha1, &[])), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
        assert_eq!(hex(&digest(Hash::Sha1, &[b""])), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
    }

    #[test]
    fn a_stream_equals_one_shot_at_every_split() {
        let data: Vec<u8> = (0..=255).collect();
        for hash in Hash::ALL {
            let whole = digest(hash, &[&data]);
            for split in 0..=data.len() {
                let mut stream = DigestStream::open(hash);
                stream.update(&data[..split]);
                stream.update(&data[split..]);
                assert_eq!(stream.finish(), whole, "{hash:?} at {split}");
            }
        }
    }
}
