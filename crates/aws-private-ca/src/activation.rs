//! The operations that activate a CA: getting its certificate signing request (CSR), and importing and
//! getting its certificate.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::Exception;
use strongroom_aws_pki::Chain;

use crate::access::{ApiCall, ArnOnlyInput};
use crate::records::Bytes;
use crate::state::Entry;
use crate::status::{Status, StatusRule};
use crate::{PrivateCa, errors};

/// The maximum length of `CertificateChain`, in bytes. The API's model allows more, but the chain must fit
/// into one database record.
const MAX_CHAIN_LEN: usize = 192 * 1024;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ImportInput {
    certificate: Bytes,
    certificate_chain: Option<Bytes>,
}

impl PrivateCa {
    pub(crate) fn get_csr(&self, call: &ApiCall<'_>, _: ArnOnlyInput) -> Result<Value, Exception> {
        let ca = self.find_authority(call, StatusRule::NOT_DELETED)?;
        if ca.status == Status::Creating {
            return Err(errors::in_progress("The CA's key isn't ready. Retry the request."));
        }

        let Some(key) = &ca.record().key else {
            return Err(errors::request_failed(format!(
                "The CA has no key, because clusters don't support {}: create one with another KeyAlgorithm.",
                ca.record().configuration.key_algorithm
            )));
        };
        Ok(json!({"Csr": key.csr}))
    }

    pub(crate) fn import_certificate(
        &self,
        call: &ApiCall<'_>,
        input: ImportInput,
    ) -> Result<Value, Exception> {
        let ca = self.find_authority(call, StatusRule::IMPORT)?;
        let parent_chain = input.certificate_chain.as_ref().map(|chain| chain.0.as_slice());
        check_chain_len(parent_chain.unwrap_or_default().len())?;

        let issuer = ca.issuer(None);
        let now = call.now.whole_seconds();
        let chain =
            Chain::import(&input.certificate.0, parent_chain, issuer.kind, issuer.public_key_info, now)?;
        let chain = Arc::new(chain);

        self.change(|state| {
            let ca = self.find_authority_in(state, call, StatusRule::IMPORT)?;
            let mut record = ca.record().clone();
            // A CA keeps every certificate that was imported for it. They are numbered from 0, and
            // `record.import` is the number of the current one.
            let import_number = record.import.map_or(0, |last| last + 1);
            record.import = Some(import_number);
            // `changed` is the time of the last status change. Renewing the certificate of an active CA
            // doesn't change its status, so it keeps that time.
            if !StatusRule::IN_USE.allows(ca.status) {
                record.changed = call.now;
            }

            let import = Entry::Import(record.id.clone(), import_number, Some(Arc::clone(&chain)));
            Ok((vec![import, Entry::authority(record)], json!({})))
        })
    }

    pub(crate) fn get_authority_certificate(
        &self,
        call: &ApiCall<'_>,
        _: ArnOnlyInput,
    ) -> Result<Value, Exception> {
        let ca = self.find_authority(call, StatusRule::WITH_CERTIFICATE)?;
        let chain = ca.chain.expect("these states have a certificate");

        let mut response = json!({"Certificate": chain.certificate_text()});
        if let Some(parent_chain) = chain.chain_text() {
            response["CertificateChain"] = parent_chain.into();
        }
        Ok(response)
    }
}

fn check_chain_len(len: usize) -> Result<(), Exception> {
    if len <= MAX_CHAIN_LEN {
        return Ok(());
    }
    Err(errors::validation(format!(
        "CertificateChain has {len} bytes, and Strongroom accepts {MAX_CHAIN_LEN}: give only the \
         certificates from the issuer to the root."
    )))
}
