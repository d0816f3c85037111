//! Verifies HSS signatures (RFC 8554, with the parameter sets of NIST SP 800-208).
//!
//! HSS is a hierarchy of LMS trees. Each tree signs the public key of the tree below it, and the lowest tree
//! signs the message. The leaves of a tree are the public keys of one-time signatures (LM-OTS).
//!
//! A one-time signature splits the message's hash and a checksum into digits. For each digit, the signature
//! reveals one value of a hash chain, and the ends of all chains form the one-time public key.

use super::{Hasher, Reader};

// The domain separators of RFC 8554 section 7.1, for hashing one-time public keys, messages, leaves and
// interior nodes.
const D_PBLC: [u8; 2] = [0x80, 0x80];
const D_MESG: [u8; 2] = [0x81, 0x81];
const D_LEAF: [u8; 2] = [0x82, 0x82];
const D_INTR: [u8; 2] = [0x83, 0x83];

/// The maximum number of trees in the hierarchy.
const MAX_LEVELS: u32 = 8;
/// The length of a tree's identifier I in bytes.
const IDENTIFIER_LEN: usize = 16;

/// The hash functions in the order of IANA's LMS and LM-OTS registries: SHA-256, SHA-256/192, SHAKE256/256
/// and SHAKE256/192.
const HASHERS: [Hasher; 4] = [
    Hasher::Sha256 { len: 32 },
    Hasher::Sha256 { len: 24 },
    Hasher::Shake256 { len: 32 },
    Hasher::Shake256 { len: 24 },
];

/// An HSS public key.
pub(super) struct Hss<'a> {
    pub(super) levels: u32,
    /// The public key of the highest tree.
    pub(super) top: Lms<'a>,
}

impl<'a> Hss<'a> {
    /// Parses a public key. Returns `None` if the key is malformed or has an unknown parameter set.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        let levels = reader.u32()?;
        let top = Lms::read(&mut reader)?;

        if !(1..=MAX_LEVELS).contains(&levels) || !reader.is_empty() {
            return None;
        }
        Some(Self { levels, top })
    }

    /// Returns whether a signature is valid (RFC 8554 section 6.3), or `None` if the signature is malformed.
    pub(super) fn verify(&self, message: &[u8], signature: &'a [u8]) -> Option<bool> {
        let mut reader = Reader(signature);
        // Every tree except the lowest contributes one signed public key.
        let signed_key_count = reader.u32()?;
        if signed_key_count.checked_add(1) != Some(self.levels) {
            return None;
        }

        // Follow the chain of signed public keys down to the lowest tree.
        let mut key = self.top;
        for _ in 0..signed_key_count {
            let key_signature = LmsSignature::read(&mut reader, &key)?;

            // The signature covers the child's encoding, so keep the bytes that parsing the child consumes.
            let unread = reader.0;
            let child = Lms::read(&mut reader)?;
            let encoded_child = &unread[..unread.len() - reader.0.len()];

            if !key.verify(encoded_child, &key_signature) {
                return Some(false);
            }
            key = child;
        }

        let message_signature = LmsSignature::read(&mut reader, &key)?;
        if !reader.is_empty() {
            return None;
        }
        Some(key.verify(message, &message_signature))
    }
}

/// The public key of one LMS tree.
#[derive(Clone, Copy)]
pub(super) struct Lms<'a> {
    /// The typecode of the tree's parameter set.
    pub(super) lms_type: u32,
    /// The typecode of the one-time signatures' parameter set.
    pub(super) ots_type: u32,
    tree: TreeParams,
    ots: OtsParams,
    identifier: &'a [u8],
    root: &'a [u8],
}

impl<'a> Lms<'a> {
    fn read(reader: &mut Reader<'a>) -> Option<Self> {
        let lms_type = reader.u32()?;
        let ots_type = reader.u32()?;
        let tree = TreeParams::from_typecode(lms_type)?;
        let ots = OtsParams::from_typecode(ots_type)?;

        // NIST SP 800-208 section 4 requires a tree and its one-time signatures to use the same hash
        // function.
        if tree.hasher != ots.hasher {
            return None;
        }

        let identifier = reader.take(IDENTIFIER_LEN)?;
        let root = reader.take(tree.hasher.len())?;
        Some(Self { lms_type, ots_type, tree, ots, identifier, root })
    }

    /// Returns whether a signature's authentication path leads to this tree's root (RFC 8554 algorithm 6a).
    fn verify(&self, message: &[u8], signature: &LmsSignature<'_>) -> bool {
        let hasher = self.tree.hasher;
        let ots_key = self.recover_ots_key(message, signature);

        // Hash from the leaf up to the root. The root is node 1, and the children of node r are the nodes 2r
        // and 2r + 1, so a node with an odd number is a right child.
        let mut node_number = (1 << self.tree.height) + signature.leaf;
        let mut node = hasher.hash(&[self.identifier, &node_number.to_be_bytes(), &D_LEAF, &ots_key]);
        for sibling in signature.path.chunks_exact(hasher.len()) {
            let (left, right) =
                if node_number % 2 == 1 { (sibling, node.as_slice()) } else { (node.as_slice(), sibling) };
            node_number /= 2;
            node = hasher.hash(&[self.identifier, &node_number.to_be_bytes(), &D_INTR, left, right]);
        }
        node == self.root
    }

    /// Computes the one-time public key under which the signature would be valid (RFC 8554 algorithm 4b).
    fn recover_ots_key(&self, message: &[u8], signature: &LmsSignature<'_>) -> Vec<u8> {
        let OtsParams { hasher, width } = self.ots;
        let leaf = signature.leaf.to_be_bytes();
        let max_digit = (1 << width) - 1;

        // The signed digits are those of the message's hash, followed by those of a checksum. The checksum is
        // shifted to the top of its 16 bits, so that its digits follow the hash without a gap.
        let mut digits = hasher.hash(&[self.identifier, &leaf, &D_MESG, signature.randomizer, message]);
        let checksum: u32 =
            (0..self.ots.hash_digits()).map(|index| max_digit - digit(&digits, index, width)).sum();
        digits.extend(((checksum << (16 - self.ots.checksum_digits() * width)) as u16).to_be_bytes());

        // The signer has advanced each hash chain by as many steps as its digit says. Performing the
        // remaining steps yields the end of the chain.
        let mut chain_ends = Vec::with_capacity(signature.chains.len());
        for (chain, start) in (0u16..).zip(signature.chains.chunks_exact(hasher.len())) {
            let mut value = start.to_vec();
            for step in digit(&digits, u32::from(chain), width)..max_digit {
                value = hasher.hash(&[self.identifier, &leaf, &chain.to_be_bytes(), &[step as u8], &value]);
            }
            chain_ends.extend(value);
        }

        hasher.hash(&[self.identifier, &leaf, &D_PBLC, &chain_ends])
    }
}

/// The signature of one LMS tree.
struct LmsSignature<'a> {
    /// The index of the leaf whose one-time key has signed.
    leaf: u32,
    randomizer: &'a [u8],
    /// One hash value for each digit of the one-time signature.
    chains: &'a [u8],
    /// The authentication path: the sibling of each node from the leaf up to the root.
    path: &'a [u8],
}

impl<'a> LmsSignature<'a> {
    /// Reads a signature, which must have the same parameter sets as `key`.
    fn read(reader: &mut Reader<'a>, key: &Lms<'_>) -> Option<Self> {
        let leaf = reader.u32()?;
        if reader.u32()? != key.ots_type {
            return None;
        }

        let chain_count = key.ots.hash_digits() + key.ots.checksum_digits();
        let randomizer = reader.take(key.ots.hasher.len())?;
        let chains = reader.take(chain_count as usize * key.ots.hasher.len())?;

        let is_leaf_in_tree = leaf >> key.tree.height == 0;
        if reader.u32()? != key.lms_type || !is_leaf_in_tree {
            return None;
        }
        let path = reader.take(key.tree.height as usize * key.tree.hasher.len())?;
        Some(Self { leaf, randomizer, chains, path })
    }
}

/// The parameter set of an LMS tree.
#[derive(Clone, Copy)]
struct TreeParams {
    hasher: Hasher,
    height: u32,
}

impl TreeParams {
    /// Decodes an LMS typecode. Typecodes start at 5. Each entry of [`HASHERS`] has five consecutive
    /// typecodes, for the heights 5, 10, 15, 20 and 25.
    fn from_typecode(typecode: u32) -> Option<Self> {
        let index = typecode.checked_sub(5)?;
        let hasher = *HASHERS.get(index as usize / 5)?;
        Some(Self { hasher, height: 5 * (index % 5 + 1) })
    }
}

/// The parameter set of a one-time signature.
#[derive(Clone, Copy)]
struct OtsParams {
    hasher: Hasher,
    /// The Winternitz parameter w: the number of bits in a digit.
    width: u32,
}

impl OtsParams {
    /// Decodes an LM-OTS typecode. Typecodes start at 1. Each entry of [`HASHERS`] has four consecutive
    /// typecodes, for the widths 1, 2, 4 and 8.
    fn from_typecode(typecode: u32) -> Option<Self> {
        let index = typecode.checked_sub(1)?;
        let hasher = *HASHERS.get(index as usize / 4)?;
        Some(Self { hasher, width: 1 << (index % 4) })
    }

    /// Returns the number of digits in a message's hash (u in RFC 8554 appendix B).
    fn hash_digits(self) -> u32 {
        (8 * self.hasher.len() as u32).div_ceil(self.width)
    }

    /// Returns the number of digits in the checksum (v in RFC 8554 appendix B).
    fn checksum_digits(self) -> u32 {
        let max_checksum = ((1 << self.width) - 1) * self.hash_digits();
        (max_checksum.ilog2() + 1).div_ceil(self.width)
    }
}

/// Treats `bytes` as digits of `width` bits, and returns the digit at `index` (`coef` in RFC 8554 section
/// 3.1.3).
fn digit(bytes: &[u8], index: u32, width: u32) -> u32 {
    let bit = index * width;
    u32::from(bytes[bit as usize / 8]) >> (8 - width - bit % 8) & ((1 << width) - 1)
}
