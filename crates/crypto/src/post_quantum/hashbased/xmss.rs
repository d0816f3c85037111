//! Verifies XMSS and XMSS^MT signatures (RFC 8391, with the parameter sets of NIST SP 800-208).
//!
//! XMSS is one Merkle tree whose leaves are the public keys of WOTS+ one-time signatures. XMSS^MT has several
//! layers of such trees, and each tree signs the root of a tree in the layer below.
//!
//! A WOTS+ signature splits a hash and a checksum into digits. For each digit, the signature reveals one
//! value of a hash chain, and the ends of all chains form the one-time public key.

use super::{Hasher, Reader};

/// The Winternitz parameter w, which is the base of the digits. All parameter sets have digits of four bits.
const W: u16 = 16;
/// The number of digits in a WOTS+ checksum, which is the same for all supported hash lengths.
const CHECKSUM_DIGITS: usize = 3;

/// The hash functions in the order of IANA's XMSS and XMSS^MT registries.
const HASHERS: [Hasher; 7] = [
    Hasher::Sha256 { len: 32 },
    Hasher::Sha512,
    Hasher::Shake128,
    Hasher::Shake256 { len: 64 },
    Hasher::Sha256 { len: 24 },
    Hasher::Shake256 { len: 32 },
    Hasher::Shake256 { len: 24 },
];
/// The shapes that XMSS offers for each hash function, in registry order.
const XMSS_SHAPES: &[Shape] =
    &[Shape { height: 10, layers: 1 }, Shape { height: 16, layers: 1 }, Shape { height: 20, layers: 1 }];
/// The shapes that XMSS^MT offers for each hash function, in registry order.
const XMSS_MT_SHAPES: &[Shape] = &[
    Shape { height: 20, layers: 2 },
    Shape { height: 20, layers: 4 },
    Shape { height: 40, layers: 2 },
    Shape { height: 40, layers: 4 },
    Shape { height: 40, layers: 8 },
    Shape { height: 60, layers: 3 },
    Shape { height: 60, layers: 6 },
    Shape { height: 60, layers: 12 },
];

/// The number of layers of trees in a parameter set, and their total height.
#[derive(Clone, Copy)]
struct Shape {
    height: u32,
    layers: u32,
}

/// An XMSS or XMSS^MT public key.
pub(super) struct Xmss<'a> {
    /// The number of the key's parameter set in the registry.
    pub(super) parameter_set: u32,
    hasher: Hasher,
    /// The total height of all layers.
    height: u32,
    layers: u32,
    root: &'a [u8],
    /// The public seed, from which the keys and bitmasks of all hash calls are derived.
    seed: &'a [u8],
}

impl<'a> Xmss<'a> {
    /// Parses an XMSS public key, or an XMSS^MT public key if `multi_tree` is true. Returns `None` if the key
    /// is malformed or has an unknown parameter set.
    pub(super) fn parse(bytes: &'a [u8], multi_tree: bool) -> Option<Self> {
        let mut reader = Reader(bytes);
        let parameter_set = reader.u32()?;

        // The registry starts at 1, and lists all shapes for the first hash function, then all shapes for the
        // second, and so on. Dividing by the number of shapes thus separates the hash from the shape.
        let index = parameter_set.checked_sub(1)? as usize;
        let shapes = if multi_tree { XMSS_MT_SHAPES } else { XMSS_SHAPES };
        let hasher = *HASHERS.get(index / shapes.len())?;
        let Shape { height, layers } = shapes[index % shapes.len()];

        let root = reader.take(hasher.len())?;
        let seed = reader.take(hasher.len())?;
        if !reader.is_empty() {
            return None;
        }
        Some(Self { parameter_set, hasher, height, layers, root, seed })
    }

    /// Returns whether a signature is valid (RFC 8391 algorithms 14 and 17), or `None` if the signature is
    /// malformed.
    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> Option<bool> {
        let n = self.hasher.len();
        let mut reader = Reader(signature);

        // The signature starts with the index of its leaf. XMSS always uses 4 bytes for the index, and
        // XMSS^MT uses as few bytes as the total height allows.
        let index_len = if self.layers == 1 { 4 } else { self.height.div_ceil(8) as usize };
        let index = reader.take(index_len)?.iter().fold(0_u64, |index, byte| index << 8 | u64::from(*byte));
        if index >> self.height != 0 {
            return None;
        }

        let randomizer = reader.take(n)?;
        let mut padded_index = vec![0; n];
        padded_index[n - 8..].copy_from_slice(&index.to_be_bytes());
        let mut node = self.hash(Domain::Message, &[randomizer, self.root, &padded_index, message]);

        // Recover one root in each layer, from the bottom up. Each root is the message that the next layer
        // has signed. The low bits of the index select a leaf, and the remaining bits select the tree.
        let tree_height = self.height / self.layers;
        let mut tree = index;
        for layer in 0..self.layers {
            let leaf = (tree & ((1 << tree_height) - 1)) as u32;
            tree >>= tree_height;

            // A hash of n bytes has 2n digits, and each digit has one chain value of n bytes.
            let chains = reader.take((2 * n + CHECKSUM_DIGITS) * n)?;
            let path = reader.take(tree_height as usize * n)?;
            node = self.recover_root(Address::new(layer, tree), leaf, chains, path, &node);
        }

        if !reader.is_empty() {
            return None;
        }
        Some(node == self.root)
    }

    /// Computes the root under which one tree's signature would be valid (RFC 8391 algorithm 13).
    fn recover_root(
        &self,
        address: Address,
        leaf: u32,
        chains: &[u8],
        path: &[u8],
        message: &[u8],
    ) -> Vec<u8> {
        let ots_key = self.recover_ots_key(address.ots(leaf), chains, message);
        let mut node = self.l_tree_root(address.l_tree(leaf), ots_key);

        let mut index = leaf;
        for (height, sibling) in (0..).zip(path.chunks_exact(self.hasher.len())) {
            let (left, right) =
                if index.is_multiple_of(2) { (&node[..], sibling) } else { (sibling, &node[..]) };
            index /= 2;
            node = self.hash_nodes(address.hash_tree().node(height, index), left, right);
        }
        node
    }

    /// Computes the WOTS+ public key under which a one-time signature would be valid (RFC 8391 algorithm 6).
    fn recover_ots_key(&self, address: Address, chains: &[u8], message: &[u8]) -> Vec<Vec<u8>> {
        let mut digits: Vec<u16> =
            message.iter().flat_map(|byte| [u16::from(byte >> 4), u16::from(byte & 15)]).collect();
        let checksum: u16 = digits.iter().map(|digit| W - 1 - digit).sum();
        digits.extend([checksum >> 8 & 15, checksum >> 4 & 15, checksum & 15]);

        (0..)
            .zip(chains.chunks_exact(self.hasher.len()))
            .zip(digits)
            .map(|((chain, start), digit)| self.finish_chain(address, chain, start, digit))
            .collect()
    }

    /// Advances a hash chain from the value `start` at position `digit` to the end of the chain.
    fn finish_chain(&self, address: Address, chain: u32, start: &[u8], digit: u16) -> Vec<u8> {
        let mut value = start.to_vec();
        for step in digit..W - 1 {
            let address = address.chain_step(chain, u32::from(step));
            let key = self.prf(address, PrfOutput::Key);
            let mask = self.prf(address, PrfOutput::FirstMask);
            value = self.hash(Domain::Chain, &[&key, &xor(&value, &mask)]);
        }
        value
    }

    /// Compresses a WOTS+ public key into a leaf, by hashing its elements in an unbalanced tree (RFC 8391
    /// algorithm 8).
    fn l_tree_root(&self, address: Address, mut nodes: Vec<Vec<u8>>) -> Vec<u8> {
        let mut height = 0;
        while nodes.len() > 1 {
            nodes = (0..)
                .zip(nodes.chunks(2))
                .map(|(index, pair)| match pair {
                    [left, right] => self.hash_nodes(address.node(height, index), left, right),
                    // With an odd number of nodes, the last node has no sibling and moves up unchanged.
                    unpaired => unpaired.concat(),
                })
                .collect();
            height += 1;
        }
        nodes.concat()
    }

    /// Computes the parent of two nodes (`RAND_HASH`, RFC 8391 algorithm 7).
    fn hash_nodes(&self, address: Address, left: &[u8], right: &[u8]) -> Vec<u8> {
        let key = self.prf(address, PrfOutput::Key);
        let left_mask = self.prf(address, PrfOutput::FirstMask);
        let right_mask = self.prf(address, PrfOutput::SecondMask);
        self.hash(Domain::Tree, &[&key, &xor(left, &left_mask), &xor(right, &right_mask)])
    }

    /// Derives the key or a bitmask for the hash call at an address.
    fn prf(&self, address: Address, output: PrfOutput) -> Vec<u8> {
        self.hash(Domain::Prf, &[self.seed, &address.with_word(7, output as u32).0])
    }

    /// Hashes the parts after a domain separator. The separator is as long as the hash, but has only 4 bytes
    /// for hashes of 192 bits (NIST SP 800-208 section 5).
    fn hash(&self, domain: Domain, parts: &[&[u8]]) -> Vec<u8> {
        let len = if self.hasher.len() == 24 { 4 } else { self.hasher.len() };
        let mut separator = vec![0; len];
        separator[len - 1] = domain as u8;

        self.hasher.hash(&[&[separator.as_slice()], parts].concat())
    }
}

/// The domain separators of the functions that RFC 8391 calls F, H, `H_msg` and PRF.
#[derive(Clone, Copy)]
enum Domain {
    Chain = 0,
    Tree = 1,
    Message = 2,
    Prf = 3,
}

/// Selects which input of a hash call the PRF derives. RFC 8391 calls this field of an address `keyAndMask`.
#[derive(Clone, Copy)]
enum PrfOutput {
    Key = 0,
    FirstMask = 1,
    SecondMask = 2,
}

/// The address that makes each hash call unique. It has eight big-endian words (RFC 8391 section 2.5):
///
/// | word | one-time signature | L-tree | main tree |
/// |---|---|---|---|
/// | 0 | layer | layer | layer |
/// | 1 and 2 | tree | tree | tree |
/// | 3 | type 0 | type 1 | type 2 |
/// | 4 | leaf | leaf | zero |
/// | 5 | chain | node height | node height |
/// | 6 | step | node index | node index |
/// | 7 | [`PrfOutput`] | [`PrfOutput`] | [`PrfOutput`] |
#[derive(Clone, Copy)]
struct Address([u8; 32]);

impl Address {
    fn new(layer: u32, tree: u64) -> Self {
        Self([0; 32]).with_word(0, layer).with_word(1, (tree >> 32) as u32).with_word(2, tree as u32)
    }

    /// Returns the address of a leaf's one-time signature.
    fn ots(self, leaf: u32) -> Self {
        self.with_word(3, 0).with_word(4, leaf)
    }

    /// Returns the address of the L-tree that compresses a leaf's one-time public key.
    fn l_tree(self, leaf: u32) -> Self {
        self.with_word(3, 1).with_word(4, leaf)
    }

    /// Returns the address of the main Merkle tree.
    fn hash_tree(self) -> Self {
        self.with_word(3, 2)
    }

    /// Selects one step of one chain within the address of a one-time signature.
    fn chain_step(self, chain: u32, step: u32) -> Self {
        self.with_word(5, chain).with_word(6, step)
    }

    /// Selects one node within the address of an L-tree or of the main tree.
    fn node(self, height: u32, index: u32) -> Self {
        self.with_word(5, height).with_word(6, index)
    }

    fn with_word(mut self, index: usize, value: u32) -> Self {
        self.0[4 * index..][..4].copy_from_slice(&value.to_be_bytes());
        self
    }
}

fn xor(bytes: &[u8], mask: &[u8]) -> Vec<u8> {
    bytes.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect()
}
