//! Models the throughput of one HSM in AWS CloudHSM.
//!
//! AWS publishes two rates for each HSM type: RSA-2048 signatures and P-256 signatures per second (AWS
//! CloudHSM User Guide, "AWS CloudHSM performance information"). The rates for other public-key operations
//! are scaled from those two by the amount of work that each algorithm needs.

use std::str::FromStr;
use std::time::Duration;

use strongroom_model::{Error, HsmType, KeyType, ReturnCode};

/// How long a request may wait in an HSM's queue. A request that would wait longer is rejected as busy.
const MAX_QUEUE_WAIT: Duration = Duration::from_millis(100);
/// The number of RSA-2048 signatures per second, which is the same for both HSM types.
const RSA_2048_SIGNATURES_PER_SECOND: f64 = 1000.0;
/// How many times faster an operation with a public RSA key is than one with the private key.
const RSA_PUBLIC_SPEEDUP: f64 = 30.0;
/// The number of modular exponentiations that it takes to find the two primes of an RSA key.
const EXPONENTIATIONS_PER_RSA_KEY: f64 = 100.0;
/// The number of secret-key operations per second.
const SYMMETRIC_OPERATIONS_PER_SECOND: f64 = 10_000.0;
/// The smallest curve size for which costs are scaled, relative to P-256. Smaller curves cost the same.
const MIN_RELATIVE_CURVE_SIZE: f64 = 0.5;
/// The smallest modulus size for which costs are scaled, relative to RSA-2048. Smaller keys cost the same.
const MIN_RELATIVE_RSA_SIZE: f64 = 0.25;

/// The throughput of one HSM of a given type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity(pub HsmType);

/// The kind of an operation, as far as it affects the operation's cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// An operation with a private key: signing, decryption or key agreement.
    Private,
    /// An operation with a public key: verification or encryption.
    Public,
    /// The generation of a key or a key pair.
    Generate,
}

impl Capacity {
    /// Returns how long a request may wait in the HSM's queue before the HSM counts as busy.
    pub const fn max_queue_wait(self) -> Duration {
        MAX_QUEUE_WAIT
    }

    /// Returns how long the HSM needs for one operation with a key of the given type and size.
    pub fn cost(self, load: Load, key_type: KeyType, bits: u64) -> Duration {
        let per_second = match key_type {
            KeyType::Rsa => rsa_rate(load, bits as f64),
            KeyType::Ec | KeyType::EcEdwards | KeyType::EcMontgomery => self.curve_rate(load, bits as f64),
            _ => SYMMETRIC_OPERATIONS_PER_SECOND,
        };
        Duration::from_secs_f64(1.0 / per_second)
    }

    /// Returns the number of elliptic-curve operations per second.
    fn curve_rate(self, load: Load, bits: f64) -> f64 {
        let p256_signatures_per_second = match self.0 {
            HsmType::Hsm1 => 250.0,
            HsmType::Hsm2m => 1500.0,
        };

        // The model assumes that the cost grows with the square of the curve's size.
        let relative_size = (bits / 256.0).max(MIN_RELATIVE_CURVE_SIZE);
        let signing_rate = p256_signatures_per_second / relative_size.powi(2);
        match load {
            Load::Private | Load::Generate => signing_rate,
            // A verification needs two point multiplications, whereas a signature needs one.
            Load::Public => signing_rate / 2.0,
        }
    }
}

/// Returns the number of RSA operations per second.
fn rsa_rate(load: Load, bits: f64) -> f64 {
    // The cost of an exponentiation grows with the cube of the modulus length. With the short public
    // exponent, the cost grows only with the square. Key generation grows with the fourth power, because the
    // number of candidates to test for primality also grows with the length.
    let relative_size = (bits / 2048.0).max(MIN_RELATIVE_RSA_SIZE);
    match load {
        Load::Private => RSA_2048_SIGNATURES_PER_SECOND / relative_size.powi(3),
        Load::Public => {
            let rate = RSA_PUBLIC_SPEEDUP * RSA_2048_SIGNATURES_PER_SECOND / relative_size.powi(2);
            rate.min(SYMMETRIC_OPERATIONS_PER_SECOND)
        }
        Load::Generate => {
            RSA_2048_SIGNATURES_PER_SECOND / EXPONENTIATIONS_PER_RSA_KEY / relative_size.powi(4)
        }
    }
}

impl FromStr for Capacity {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        text.parse().map(Self).map_err(|error: Error| Error::new(ReturnCode::ARGUMENTS_BAD, error.message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_published_figures_are_kept() {
        let rate = |hsm, key_type, bits| {
            (1.0 / Capacity(hsm).cost(Load::Private, key_type, bits).as_secs_f64()).round()
        };
        assert_eq!(
            (rate(HsmType::Hsm1, KeyType::Rsa, 2048), rate(HsmType::Hsm2m, KeyType::Rsa, 2048)),
            (1000.0, 1000.0)
        );
        assert_eq!(
            (rate(HsmType::Hsm1, KeyType::Ec, 256), rate(HsmType::Hsm2m, KeyType::Ec, 256)),
            (250.0, 1500.0)
        );
        assert_eq!(rate(HsmType::Hsm1, KeyType::Rsa, 4096), 125.0);
    }
}
