//! Counts and times the requests of a node, for the console and the Prometheus metrics.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_model::function::Operation;
use strongroom_model::{Function, ReturnCode};
use strongroom_monitor::{OTHER_CODE, OperationMetrics};
use strongroom_wire::Work;

/// The upper bounds of the latency histogram's buckets, in microseconds.
const BUCKET_BOUNDS_MICROS: [u64; 14] =
    [50, 100, 250, 500, 1000, 2500, 5000, 10_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 10_000_000];

/// Each kind of work, with the value of the metrics' `operation` label for it.
///
/// Every variant of [`Work`] needs an entry. [`Statistics`] has one set of counters per entry and indexes
/// them by discriminant, so a missing entry would cause a panic.
const OPERATIONS: [(Work, &str); 13] = [
    (Work::Records, "read"),
    (Work::Sign, "sign"),
    (Work::Verify, "verify"),
    (Work::Encrypt, "encrypt"),
    (Work::Decrypt, "decrypt"),
    (Work::FirstPart, "begin"),
    (Work::GenerateKey, "generate_key"),
    (Work::GenerateKeyPair, "generate_key_pair"),
    (Work::Wrap, "wrap"),
    (Work::Derive, "derive"),
    (Work::Password, "login"),
    (Work::Objects, "change_object"),
    (Work::Encapsulate, "encapsulate"),
];

/// Returns the kind of work under which the statistics count a call of the PKCS#11 function `name`.
/// [`Work::Records`], which the metrics call `read`, is the catch-all.
pub(crate) fn work_of(name: &str) -> Work {
    let Some(function) = Function::named(name) else { return Work::Records };

    match function.operation() {
        Some(Operation::Sign | Operation::SignRecover) => Work::Sign,
        Some(Operation::Verify | Operation::VerifyRecover) => Work::Verify,
        Some(Operation::Encrypt) => Work::Encrypt,
        Some(Operation::Decrypt) => Work::Decrypt,
        Some(Operation::Generate) => Work::GenerateKey,
        Some(Operation::GeneratePair) => Work::GenerateKeyPair,
        Some(Operation::Wrap | Operation::Unwrap) => Work::Wrap,
        Some(Operation::Derive) => Work::Derive,
        Some(Operation::Encapsulate | Operation::Decapsulate) => Work::Encapsulate,
        None if function.takes_pin() => Work::Password,
        None if function.creates() || function == Function::C_DestroyObject => Work::Objects,
        Some(Operation::Digest) | None => Work::Records,
    }
}

/// The request statistics of one node, with separate counters for each kind of work.
#[derive(Debug, Default)]
pub struct Statistics([Counters; OPERATIONS.len()]);

#[derive(Debug, Default)]
struct Counters {
    requests: AtomicU64,
    /// The number of failed requests, keyed by the name of the return code.
    errors: Mutex<BTreeMap<&'static str, u64>>,
    /// The total duration of all requests, in microseconds.
    micros: AtomicU64,
    /// The number of requests in each bucket (see [`BUCKET_BOUNDS_MICROS`]). The counts aren't cumulative.
    buckets: [AtomicU64; BUCKET_BOUNDS_MICROS.len()],
}

impl Statistics {
    /// Counts a completed request, with its return code and duration.
    pub(crate) fn count(&self, work: Work, code: ReturnCode, duration: Duration) {
        let counters = &self.0[work as usize];
        counters.requests.fetch_add(1, Ordering::Relaxed);

        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        counters.micros.fetch_add(micros, Ordering::Relaxed);

        // `CKR_SIGNATURE_INVALID` is a normal result of a verification, so it doesn't count as an error.
        if !matches!(code, ReturnCode::OK | ReturnCode::SIGNATURE_INVALID) {
            // A fault plan can inject any number as a code. Codes without a name share one counter, so that
            // they can't create an unbounded number of time series in Prometheus.
            *counters.errors.lock().entry(code.name().unwrap_or(OTHER_CODE)).or_default() += 1;
        }

        // A request that exceeds the last bound has no bucket. The exporter derives `+Inf` from the total.
        if let Some(bucket) = BUCKET_BOUNDS_MICROS.iter().position(|bound| micros <= *bound) {
            counters.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the statistics of each kind of work that has had a request, keyed by the operation's name.
    pub fn read(&self) -> BTreeMap<&'static str, OperationMetrics> {
        OPERATIONS
            .iter()
            .map(|(work, name)| (*name, self.0[*work as usize].snapshot()))
            .filter(|(_, snapshot)| snapshot.requests > 0)
            .collect()
    }
}

impl Counters {
    fn snapshot(&self) -> OperationMetrics {
        let codes = self.errors.lock().clone();
        let buckets = BUCKET_BOUNDS_MICROS
            .iter()
            .zip(&self.buckets)
            .map(|(bound, count)| (*bound as f64 / 1e6, count.load(Ordering::Relaxed)));

        OperationMetrics {
            requests: self.requests.load(Ordering::Relaxed),
            errors: codes.values().sum(),
            codes,
            seconds: self.micros.load(Ordering::Relaxed) as f64 / 1e6,
            buckets: buckets.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_count_as_the_requests_that_they_send() {
        let names = |functions: &[&str]| {
            let of = |function: &&str| OPERATIONS[work_of(function) as usize].1;
            functions.iter().map(of).collect::<Vec<_>>()
        };
        assert_eq!(
            names(&["C_Sign", "C_SignInit", "C_SignFinal", "C_MessageSignInit", "C_SignMessage"]),
            ["sign"; 5]
        );
        assert_eq!(names(&["C_VerifyRecover", "C_VerifySignature"]), ["verify"; 2]);
        assert_eq!(names(&["C_WrapKey", "C_UnwrapKey", "C_WrapKeyAuthenticated"]), ["wrap"; 3]);
        assert_eq!(
            names(&[
                "C_GenerateKey",
                "C_GenerateKeyPair",
                "C_DeriveKey",
                "C_DecapsulateKey",
                "C_DecryptUpdate"
            ]),
            ["generate_key", "generate_key_pair", "derive", "encapsulate", "decrypt"]
        );
        assert_eq!(names(&["C_Login", "C_LoginUser", "C_InitPIN", "C_InitToken", "C_SetPIN"]), ["login"; 5]);
        assert_eq!(names(&["C_CreateObject", "C_DestroyObject"]), ["change_object"; 2]);
        assert_eq!(
            names(&["C_FindObjects", "C_GetAttributeValue", "C_GenerateRandom", "C_OpenSession"]),
            ["read"; 4]
        );
    }

    #[test]
    fn errors_count_by_their_codes_and_unknown_codes_together() {
        let statistics = Statistics::default();
        let known = [ReturnCode::OK, ReturnCode::SIGNATURE_INVALID, ReturnCode::DEVICE_ERROR];
        for code in known.into_iter().chain((0..1000).map(|number| ReturnCode(0x8000_0000 + number))) {
            statistics.count(Work::Verify, code, Duration::ZERO);
        }
        let figures = &statistics.read()["verify"];
        assert_eq!(figures.codes, [("CKR_DEVICE_ERROR", 1), ("other", 1000)].into());
        assert_eq!((figures.requests, figures.errors), (1003, 1001));
    }

    #[test]
    fn requests_are_counted_by_operation() {
        for (at, (work, name)) in OPERATIONS.iter().enumerate() {
            assert_eq!(*work as usize, at, "{name}");
        }
        let statistics = Statistics::default();
        statistics.count(Work::Sign, ReturnCode::OK, Duration::from_micros(100));
        statistics.count(Work::Sign, ReturnCode::DEVICE_ERROR, Duration::from_secs(100));
        let read = statistics.read();
        let figures = &read["sign"];
        assert_eq!((read.len(), figures.requests, figures.errors), (1, 2, 1));
        assert_eq!(
            (figures.buckets[1], figures.buckets.iter().map(|(_, count)| count).sum::<u64>()),
            ((0.0001, 1), 1)
        );
    }
}
