//! Serves certificate revocation lists (CRLs), and builds each one when a request first needs it.
//!
//! A certificate authority (CA) has one complete CRL, and can also have *partitions*, which each cover some
//! of its certificates. A CA's own certificates are identified by an *import number*, which a renewal
//! increments.

use std::sync::Arc;
use std::time::Duration;

use strongroom_aws::{Exception, Timestamp, s3};
use strongroom_aws_pki::{Crl, Revoked};
use strongroom_http::{HttpRequest, HttpResponse};

use super::PublishError;
use super::cache::{ResponseInputs, SignedResponse};
use crate::PrivateCa;
use crate::access::ResolvedAuthority;
use crate::records::AuthorityRecord;
use crate::state::{Entry, State};
use crate::status::StatusRule;

/// How far a CRL's `thisUpdate` is backdated, so that clients with slow clocks accept the CRL.
const BACKDATING_SECONDS: i64 = 3600;
/// How long a request waits for another request to finish building a CRL.
const BUILD_LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// The identity of a CRL: a CA's complete CRL, or one of its partitions.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct CrlId {
    ca_id: String,
    /// The URL of the partition. It's `None` for the complete CRL.
    partition_url: Option<String>,
}

/// The CRL that a request's path names.
struct RequestedCrl {
    ca: ResolvedAuthority,
    id: CrlId,
    inputs: ResponseInputs,
}

impl PrivateCa {
    /// Responds to a request for a CRL in the same way as S3, because AWS publishes CRLs in an S3 bucket.
    pub(super) fn serve_crl(&self, request: &HttpRequest<'_>, path: &str) -> HttpResponse {
        let exception = match self.cached_or_new_crl(path) {
            Ok(crl) => return crl.respond(request, "application/pkix-crl"),
            Err(PublishError::NotFound) => Exception::new(404, "NoSuchKey", "There is no such CRL."),
            Err(PublishError::Unavailable) => {
                Exception::new(503, "ServiceUnavailable", "The CRL isn't available. Retry the request.")
            }
        };
        s3::error_response(&exception)
    }

    fn cached_or_new_crl(&self, path: &str) -> Result<Arc<SignedResponse>, PublishError> {
        self.check_records_are_current().map_err(|_| PublishError::Unavailable)?;
        let publisher = &self.publisher;

        let now = self.clock.now();
        let requested = self.resolve_crl(&self.records.read(), path, now).ok_or(PublishError::NotFound)?;
        if let Some(crl) = publisher.crls.get(&requested.id, requested.inputs, now) {
            return Ok(crl);
        }

        // Besides guarding the number, this lock ensures that only one request at a time builds a CRL.
        let mut unsaved_number =
            publisher.unsaved_crl_number.try_lock_for(BUILD_LOCK_TIMEOUT).ok_or(PublishError::Unavailable)?;

        // Check the cache again, because another request may have built this CRL while this one waited.
        let now = self.clock.now();
        let requested = self.resolve_crl(&self.records.read(), path, now).ok_or(PublishError::NotFound)?;
        if let Some(crl) = publisher.crls.get(&requested.id, requested.inputs, now) {
            return Ok(crl);
        }

        // If the system clock has just jumped ahead, use the confirmed time, which ignores the jump. A wrong
        // time would inflate the CRL number, and drop entries as expired.
        let trusted_time = if self.clock.is_in_doubt() { self.clock.confirmed() } else { now };
        // The number is reserved before the revocations are read. Otherwise a CRL could be missing a
        // revocation that a CRL with a lower number has.
        let number = self.reserve_crl_number(requested.ca.record(), trusted_time, &mut unsaved_number);
        self.build_crl(path, number, trusted_time)
    }

    /// Builds the CRL at `path` from the latest records, signs it in the HSM cluster, and caches it.
    fn build_crl(
        &self,
        path: &str,
        number: u64,
        trusted_time: Timestamp,
    ) -> Result<Arc<SignedResponse>, PublishError> {
        let state = self.records.read();
        let now = self.clock.now();
        let requested = self.resolve_crl(&state, path, now).ok_or(PublishError::NotFound)?;
        let revoked = crl_entries(&state, &requested, trusted_time, now);
        let chain = state.chain(&requested.id.ca_id, requested.inputs.import_number);
        drop(state);

        let RequestedCrl { ca, id, inputs } = requested;
        let crl = Crl {
            number,
            this_update: now.whole_seconds() - BACKDATING_SECONDS,
            next_update: now.whole_seconds() + inputs.lifetime_seconds,
            partition_url: id.partition_url.as_deref(),
            revoked: &revoked,
        };
        let der = self.sign_revocation_data(&ca, ca.issuer(chain.as_deref()).crl(&crl))?;

        Ok(self.publisher.crls.insert(id, SignedResponse::new(der, now, inputs, &revoked)))
    }

    /// Returns and stores a CRL number that is higher than any that the CA has used (RFC 5280 section 5.2.3).
    ///
    /// A full disk must not stop the CRLs, so a number that can't be stored is kept in `unsaved_number`.
    fn reserve_crl_number(
        &self,
        authority: &AuthorityRecord,
        time: Timestamp,
        unsaved_number: &mut u64,
    ) -> u64 {
        let saved = self.change(|state| {
            // If the CA has been removed meanwhile, the number doesn't matter: `build_crl` won't find the CA.
            let Some(latest) = state.authorities.get(&authority.id) else { return Ok((Vec::new(), 0)) };
            let number = next_crl_number(&latest.record, *unsaved_number, time);
            let record = AuthorityRecord { crl_number: Some(number), ..latest.record.clone() };
            Ok((vec![Entry::authority(record)], number))
        });
        if let Ok(number) = saved {
            return number;
        }

        *unsaved_number = next_crl_number(authority, *unsaved_number, time);
        *unsaved_number
    }

    /// Finds the CRL for a path that ends with `CA_ID.crl` or `CA_ID/PARTITION.crl`.
    fn resolve_crl(&self, state: &State, path: &str, now: Timestamp) -> Option<RequestedCrl> {
        let mut segments = path.rsplit('/');
        let file_name = segments.next()?;
        let directory = segments.next()?;
        // The CA's ID is the directory in `CA_ID/PARTITION.crl`, but the file name in `CA_ID.crl`.
        let partition = state.issued(directory).partitions.get(file_name);
        let ca_id = if partition.is_some() { directory } else { file_name.strip_suffix(".crl")? };

        let ca = self.lookup(state, ca_id, now).filter(|ca| StatusRule::IN_USE.allows(ca.status))?;
        let issued = state.issued(ca_id);

        // Sign the CRL under the CA certificate that issued the covered certificates. The CA's current
        // certificate can have a different subject, which wouldn't match their issuer.
        let issuing_import = partition.map_or(issued.complete_crl_import, |partition| partition.import);
        let inputs = ResponseInputs {
            import_number: issuing_import.or(ca.record().import),
            revocation_count: issued.revoked.len(),
            lifetime_seconds: ca.record().revocation.crl_lifetime()?,
        };
        let id = CrlId {
            ca_id: ca_id.to_owned(),
            partition_url: partition.map(|partition| partition.url.clone()),
        };
        Some(RequestedCrl { ca, id, inputs })
    }
}

/// Returns the CRL number that follows a CA's last one. The number is at least the current time in
/// milliseconds. A CA that is restored from a backup has lost its latest numbers, and can still continue
/// above them this way.
fn next_crl_number(authority: &AuthorityRecord, unsaved_number: u64, time: Timestamp) -> u64 {
    let last = authority.crl_number.unwrap_or_default().max(unsaved_number);
    last.saturating_add(1).max(time.millis().unsigned_abs())
}

/// Returns the revocations that belong in a CRL.
fn crl_entries(state: &State, crl: &RequestedCrl, trusted_time: Timestamp, now: Timestamp) -> Vec<Revoked> {
    let issued = state.issued(&crl.id.ca_id);
    let partition_url = &crl.id.partition_url;

    issued
        .revoked
        .iter()
        .filter_map(|serial| issued.certificates.get(serial))
        // A partitioned CRL lists only the certificates that were assigned to it. A placeholder, which stands
        // for a certificate whose record was lost in a restore, could belong to any partition, so all of them
        // list it.
        .filter(|certificate| {
            partition_url.is_none() || certificate.partition == *partition_url || certificate.is_placeholder()
        })
        // An expired certificate stays listed for one more CRL period (RFC 5280 section 3.3).
        .filter(|certificate| {
            trusted_time.whole_seconds() <= certificate.not_after + crl.inputs.lifetime_seconds
        })
        .filter_map(|certificate| certificate.revocation_entry(now))
        .collect()
}
