//! Answers requests for CRLs.

use std::sync::Arc;
use std::time::Duration;

use strongroom_aws::{Exception, Timestamp, s3};
use strongroom_aws_pki::Crl;
use strongroom_http::{HttpRequest, HttpResponse};

use super::Unanswered;
use super::cache::{Basis, Signed};
use crate::PrivateCa;
use crate::access::Found;
use crate::records::AuthorityRecord;
use crate::state::{Entry, State};
use crate::status::Rule;

/// How much earlier than its signature a CRL is valid, in seconds, for clients whose clocks are late.
const BACKDATED: i64 = 3600;
/// How long a request waits for other CRLs that are being made.
const PATIENCE: Duration = Duration::from_secs(5);

/// The CRL that a request names.
struct Named {
    found: Found,
    /// The authority's id, and the URL of the partition.
    key: (String, Option<String>),
    basis: Basis,
}

impl PrivateCa {
    /// Answers as S3 does, because AWS's CRLs are in a bucket.
    pub(super) fn answer_crl(&self, request: &HttpRequest<'_>, path: &str) -> HttpResponse {
        match self.crl(path) {
            Ok(crl) => crl.respond(request, "application/pkix-crl"),
            Err(Unanswered::Unknown) => {
                s3::refusal(&Exception::new(404, "NoSuchKey", "There is no such CRL."))
            }
            Err(Unanswered::Unavailable) => s3::refusal(&Exception::new(
                503,
                "ServiceUnavailable",
                "The CRL isn't available. Retry the request.",
            )),
        }
    }

    fn crl(&self, path: &str) -> Result<Arc<Signed>, Unanswered> {
        self.check_current().map_err(|_| Unanswered::Unavailable)?;
        let (crls, now) = (&self.published.crls, self.clock.now());
        let named = self.named_crl(&self.records.read(), path, now).ok_or(Unanswered::Unknown)?;
        if let Some(crl) = crls.get(&named.key, named.basis, now) {
            return Ok(crl);
        }
        let mut unsaved = self.published.making.try_lock_for(PATIENCE).ok_or(Unanswered::Unavailable)?;
        let now = self.clock.now();
        let named = self.named_crl(&self.records.read(), path, now).ok_or(Unanswered::Unknown)?;
        if let Some(crl) = crls.get(&named.key, named.basis, now) {
            return Ok(crl);
        }
        // A wrong clock must neither raise the number nor drop entries.
        let certain = if self.clock.is_in_doubt() { self.clock.confirmed() } else { now };
        // The number comes first, so that no CRL lacks a revocation that one with a lower number has.
        let number = self.next_crl_number(named.found.record(), certain, &mut unsaved);
        let (state, now) = (self.records.read(), self.clock.now());
        let Named { found, key, basis } = self.named_crl(&state, path, now).ok_or(Unanswered::Unknown)?;
        let (issued, partition, seconds) = (state.issued(&key.0), &key.1, now.whole_seconds());
        let revoked: Vec<_> = (issued.revoked.iter())
            .filter_map(|serial| issued.certificates.get(serial))
            .filter(|certificate| {
                partition.is_none() || certificate.partition == *partition || certificate.is_placeholder()
            })
            // An expired certificate is in one more CRL (RFC 5280 section 3.3).
            .filter(|certificate| certain.whole_seconds() <= certificate.not_after + basis.life)
            .filter_map(|certificate| certificate.revoked(now))
            .collect();
        let chain = state.chain(&key.0, basis.import);
        drop(state);
        let crl = Crl {
            number,
            this_update: seconds - BACKDATED,
            next_update: seconds + basis.life,
            partition_url: partition.as_deref(),
            revoked: &revoked,
        };
        let der = self.sign_published(&found, found.issuer(chain.as_deref()).crl(&crl))?;
        Ok(crls.put(key, Signed::new(der, now, basis, &revoked)))
    }

    /// Returns a higher number than any CRL of the authority has had (RFC 5280 section 5.2.3), and stores it.
    /// It follows the time, so that a restore can go on above the numbers that it has lost.
    fn next_crl_number(&self, authority: &AuthorityRecord, time: Timestamp, unsaved: &mut u64) -> u64 {
        let after = |record: &AuthorityRecord| {
            let last = record.crl_number.unwrap_or_default().max(*unsaved);
            last.saturating_add(1).max(time.millis().unsigned_abs())
        };
        let saved = self.change(|state| {
            let Some(present) = state.authorities.get(&authority.id) else { return Ok((Vec::new(), 0)) };
            let number = after(&present.record);
            let record = AuthorityRecord { crl_number: Some(number), ..present.record.clone() };
            Ok((vec![Entry::authority(record)], number))
        });
        // A full disk must not stop the CRLs.
        let number = saved.clone().unwrap_or_else(|_| after(authority));
        if saved.is_err() {
            *unsaved = number;
        }
        number
    }

    /// Returns the CRL at a path that ends with `AUTHORITY.crl` or `AUTHORITY/PARTITION.crl`.
    fn named_crl(&self, state: &State, path: &str, now: Timestamp) -> Option<Named> {
        let mut parts = path.rsplit('/');
        let (file, folder) = (parts.next()?, parts.next()?);
        let partition = state.issued(folder).partitions.get(file);
        let id = if partition.is_some() { folder } else { file.strip_suffix(".crl")? };
        let found = self.lookup(state, id, now).filter(|found| Rule::IN_USE.allows(found.status))?;
        let record = found.record();
        // The authority's present certificate can have another subject than the one that issued these.
        let import = partition.map_or(state.issued(id).complete_crl_import, |partition| partition.import);
        let (import, life) = (import.or(record.import), record.revocation.crl_life()?);
        let basis = Basis { import, revocations: state.issued(id).revoked.len(), life };
        Some(Named { found, key: (id.to_owned(), partition.map(|partition| partition.url.clone())), basis })
    }
}
