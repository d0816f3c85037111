//! Modes with ciphertext stealing: CBC-CS1 (addendum to NIST SP 800-38A) and XTS (IEEE 1619, NIST SP 800-38E). An incomplete last
//! block takes bytes from the block before it, so the stream holds back the data that may be needed.

use strongroom_model::algorithm_sizes::MAX_DATA_UNIT;
use strongroom_model::{Algorithm, Blob, MechanismSpec, Params, Result};
use zeroize::Zeroizing;

use super::stream::block_of;
use super::{Action, bad_params, check_key, library_failed};
use crate::ffi::cipher::{BLOCK, BlockCipher, Cipher, Mode};
use crate::operations::stream::Running;

/// The length of the parts that are processed at once, because XTS needs a copy of them.
const CHUNK: usize = 4096;

/// A running operation.
pub(super) struct CtsXtsStream {
    action: Action,
    mode: Steals,
    /// Data that waits for the following data.
    held: Blob,
    /// The number of bytes so far.
    total: usize,
}

enum Steals {
    Cts(Cts),
    Xts(Xts),
}

impl CtsXtsStream {
    /// Begins an operation with CTS or XTS.
    pub(super) fn start(action: Action, value: &[u8], spec: &MechanismSpec, params: &Params) -> Result<Self> {
        let Params::Iv(iv) = params else {
            return Err(bad_params(format!("{} takes an initialization vector", spec.name)));
        };
        let iv = block_of(iv, BLOCK)?;
        let mode = if spec.algorithm == Algorithm::AesXts {
            Steals::Xts(Xts::new(action, value, iv)?)
        } else {
            check_key(action, value)?;
            Steals::Cts(Cts::new(action, value, iv)?)
        };
        Ok(Self { action, mode, held: Blob::new(), total: 0 })
    }

    /// Processes all data at once.
    pub(super) fn run(mut self, data: &[u8]) -> Result<Blob> {
        let mut out = self.take(data)?;
        out.extend(&self.end()?);
        Ok(out)
    }

    fn take(&mut self, data: &[u8]) -> Result<Blob> {
        self.total = self.total.saturating_add(data.len());
        if matches!(self.mode, Steals::Xts(_)) && self.total > MAX_DATA_UNIT {
            return Err(self
                .action
                .bad_length(format!("a data unit of AES-XTS has {MAX_DATA_UNIT} bytes at most")));
        }
        let mut all = std::mem::take(&mut self.held);
        all.extend(data);
        // CTS needs the last two blocks if the last one is incomplete, which is unknown until the end. XTS needs the last
        // complete one.
        let least = if matches!(self.mode, Steals::Cts(_)) { BLOCK + 1 } else { BLOCK };
        let ready = all.len().saturating_sub(least) / BLOCK * BLOCK;
        self.held = Blob::from(&all[ready..]);
        all.truncate(ready);
        let mut out = Blob::zeroed(ready);
        match &mut self.mode {
            Steals::Cts(cts) => cts.blocks(&all, &mut out)?,
            Steals::Xts(xts) => xts.blocks(&all, &mut out)?,
        }
        Ok(out)
    }

    fn end(self) -> Result<Blob> {
        if self.held.len() < BLOCK {
            return Err(self.action.bad_length("the mode takes a block of 16 bytes or more"));
        }
        match self.mode {
            Steals::Cts(cts) => cts.end(&self.held),
            Steals::Xts(xts) => xts.end(&self.held),
        }
    }
}

impl Running for CtsXtsStream {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.take(data)
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        self.end()
    }
}

/// CBC-CS1.
struct Cts {
    cbc: Cipher,
    /// Decrypts the last block, whose chaining is undone last.
    decrypting: Option<BlockCipher>,
}

impl Cts {
    fn new(action: Action, value: &[u8], iv: &[u8]) -> Result<Self> {
        let encrypts = action.encrypts();
        let cbc = Cipher::new(Mode::Cbc, encrypts, value, iv).map_err(|_| library_failed())?;
        let decrypting =
            if encrypts { None } else { Some(BlockCipher::new(false, value).map_err(|_| library_failed())?) };
        Ok(Self { cbc, decrypting })
    }

    fn blocks(&mut self, data: &[u8], out: &mut [u8]) -> Result<()> {
        self.cbc.update(data, out).map(|_| ()).map_err(|_| library_failed())
    }

    /// Ends the operation with the last one to two blocks.
    fn end(mut self, rest: &[u8]) -> Result<Blob> {
        let mut out = Blob::zeroed(rest.len());
        if rest.len().is_multiple_of(BLOCK) {
            self.blocks(rest, &mut out)?;
            return Ok(out);
        }
        let (whole, stolen) = (&rest[..BLOCK], rest.len() - BLOCK);
        let mut pair = Zeroizing::new([0; 2 * BLOCK]);
        if let Some(decrypting) = &self.decrypting {
            // The first `stolen` bytes belong to the last block but one. The complete last block follows.
            let (cut, last) = rest.split_at(stolen);
            let mut mixed = Zeroizing::new([0; BLOCK]);
            mixed.copy_from_slice(last);
            decrypting.apply(&mut mixed);
            let mut before = Zeroizing::new([0; BLOCK]);
            before[..stolen].copy_from_slice(cut);
            before[stolen..].copy_from_slice(&mixed[stolen..]);
            self.blocks(&*before, &mut pair[..BLOCK])?;
            out[..BLOCK].copy_from_slice(&pair[..BLOCK]);
            for (place, (a, b)) in out[BLOCK..].iter_mut().zip(mixed.iter().zip(cut)) {
                *place = a ^ b;
            }
            return Ok(out);
        }
        let mut padded = Zeroizing::new([0; BLOCK]);
        padded[..stolen].copy_from_slice(&rest[BLOCK..]);
        self.blocks(whole, &mut pair[..BLOCK])?;
        let (first, second) = pair.split_at_mut(BLOCK);
        self.blocks(&*padded, second)?;
        out[..stolen].copy_from_slice(&first[..stolen]);
        out[stolen..].copy_from_slice(second);
        Ok(out)
    }
}

/// XTS.
struct Xts {
    ecb: Cipher,
    /// The tweak of the next block.
    tweak: u128,
    encrypts: bool,
}

impl Xts {
    /// `value` has both keys. The second one is for the tweak.
    fn new(action: Action, value: &[u8], unit: &[u8]) -> Result<Self> {
        let (first, second) = value.split_at(value.len() / 2);
        check_key(action, first)?;
        let mut tweak = [0; BLOCK];
        tweak.copy_from_slice(unit);
        BlockCipher::new(true, second).map_err(|_| library_failed())?.apply(&mut tweak);
        let encrypts = action.encrypts();
        let ecb = Cipher::new(Mode::Ecb, encrypts, first, &[]).map_err(|_| library_failed())?;
        Ok(Self { ecb, tweak: u128::from_le_bytes(tweak), encrypts })
    }

    fn blocks(&mut self, data: &[u8], out: &mut [u8]) -> Result<()> {
        for (data, out) in data.chunks(CHUNK).zip(out.chunks_mut(CHUNK)) {
            let mut mixed = Blob::from(data);
            let first = self.tweak;
            self.mix(&mut mixed);
            self.ecb.update(&mixed, out).map_err(|_| library_failed())?;
            self.tweak = first;
            self.mix(out);
        }
        Ok(())
    }

    /// XORs complete blocks with their tweaks.
    fn mix(&mut self, blocks: &mut [u8]) {
        for block in blocks.as_chunks_mut::<BLOCK>().0 {
            for (byte, tweak) in block.iter_mut().zip(self.tweak.to_le_bytes()) {
                *byte ^= tweak;
            }
            self.tweak = next(self.tweak);
        }
    }

    /// Ends the operation with the last block, and the incomplete one that may follow it.
    fn end(mut self, rest: &[u8]) -> Result<Blob> {
        let mut out = Blob::zeroed(rest.len());
        let (whole, part) = rest.split_at(BLOCK);
        if part.is_empty() {
            self.blocks(whole, &mut out)?;
            return Ok(out);
        }
        // For decryption the two tweaks are swapped.
        let (first, second) = (self.tweak, next(self.tweak));
        let (of_whole, of_mixed) = if self.encrypts { (first, second) } else { (second, first) };
        let mut done = Zeroizing::new([0; BLOCK]);
        self.tweak = of_whole;
        self.blocks(whole, &mut *done)?;
        let mut mixed = Zeroizing::new([0; BLOCK]);
        mixed[..part.len()].copy_from_slice(part);
        mixed[part.len()..].copy_from_slice(&done[part.len()..]);
        self.tweak = of_mixed;
        self.blocks(&*mixed, &mut out[..BLOCK])?;
        out[BLOCK..].copy_from_slice(&done[..part.len()]);
        Ok(out)
    }
}

/// Multiplies by the primitive element of GF(2^128) in constant time.
const fn next(tweak: u128) -> u128 {
    (tweak << 1) ^ ((tweak >> 127) * 0x87)
}
