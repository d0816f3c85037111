//! An authority's own CSR and certificate.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::Exception;
use strongroom_aws_pki::Chain;

use crate::access::{ApiCall, OnlyArn};
use crate::records::Bytes;
use crate::state::Entry;
use crate::status::{Rule, Status};
use crate::{PrivateCa, errors};

/// The greatest length of `CertificateChain`, in bytes. Its record must fit into the store.
const MAX_CHAIN: usize = 192 * 1024;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ImportInput {
    certificate: Bytes,
    certificate_chain: Option<Bytes>,
}

impl PrivateCa {
    pub(crate) fn get_csr(&self, call: &ApiCall<'_>, _: OnlyArn) -> Result<Value, Exception> {
        let found = self.find(call, Rule::NOT_DELETED)?;
        match &found.record().key {
            _ if found.status == Status::Creating => {
                Err(errors::in_progress("The CA's key isn't ready. Retry the request."))
            }
            Some(key) => Ok(json!({"Csr": key.csr})),
            None => Err(errors::request_failed(format!(
                "The CA has no key, because clusters don't have {}: create one with another KeyAlgorithm.",
                found.record().configuration.key_algorithm
            ))),
        }
    }

    pub(crate) fn import_certificate(
        &self,
        call: &ApiCall<'_>,
        input: ImportInput,
    ) -> Result<Value, Exception> {
        let found = self.find(call, Rule::IMPORT)?;
        let issuer = found.issuer(None);
        let above = input.certificate_chain.as_ref().map(|chain| &chain.0[..]);
        if let Some(len) = above.map(<[u8]>::len).filter(|len| *len > MAX_CHAIN) {
            return Err(errors::validation(format!(
                "CertificateChain has {len} bytes, and Strongroom accepts {MAX_CHAIN}: give only the certificates from the issuer to the root."
            )));
        }
        let now = call.now.whole_seconds();
        let chain =
            Arc::new(Chain::import(&input.certificate.0, above, issuer.kind, issuer.public_key_info, now)?);
        self.change(|state| {
            let found = self.find_in(state, call, Rule::IMPORT)?;
            let mut record = found.record().clone();
            let number = record.import.map_or(0, |last| last + 1);
            record.import = Some(number);
            if !Rule::IN_USE.allows(found.status) {
                record.changed = call.now;
            }
            let import = Entry::Import(record.id.clone(), number, Some(Arc::clone(&chain)));
            Ok((vec![import, Entry::authority(record)], json!({})))
        })
    }

    pub(crate) fn get_authority_certificate(
        &self,
        call: &ApiCall<'_>,
        _: OnlyArn,
    ) -> Result<Value, Exception> {
        let found = self.find(call, Rule::WITH_CERTIFICATE)?;
        let chain = found.chain.expect("these states have a certificate");
        let mut answer = json!({"Certificate": chain.certificate_text()});
        if let Some(above) = chain.chain_text() {
            answer["CertificateChain"] = above.into();
        }
        Ok(answer)
    }
}
