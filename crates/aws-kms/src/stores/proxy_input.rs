//! Converts the `XksProxy…` members of a request to the record of an External Key Store (XKS) proxy.

use serde::Deserialize;
use strongroom_aws::{Exception, Secret};

use crate::records::{ConnectionState, ProxyRecord};
use crate::{Kms, errors};

/// The members of `CreateCustomKeyStore` and `UpdateCustomKeyStore` that describe an XKS proxy.
#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase")]
pub(super) struct ProxyInput {
    xks_proxy_uri_endpoint: Option<String>,
    xks_proxy_uri_path: Option<String>,
    xks_proxy_vpc_endpoint_service_name: Option<String>,
    xks_proxy_vpc_endpoint_service_owner: Option<String>,
    xks_proxy_authentication_credential: Option<ProxyCredential>,
    xks_proxy_connectivity: Option<String>,
}

/// The credential with which KMS signs its requests to the proxy.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ProxyCredential {
    access_key_id: String,
    raw_secret_access_key: Secret,
}

impl ProxyInput {
    pub(super) fn is_empty(&self) -> bool {
        !self.changes_endpoint()
            && self.xks_proxy_uri_path.is_none()
            && self.xks_proxy_authentication_credential.is_none()
    }

    /// Returns whether the request has a member that determines which server KMS connects to.
    fn changes_endpoint(&self) -> bool {
        self.xks_proxy_connectivity.is_some()
            || self.xks_proxy_uri_endpoint.is_some()
            || self.xks_proxy_vpc_endpoint_service_name.is_some()
            || self.xks_proxy_vpc_endpoint_service_owner.is_some()
    }
}

impl Kms {
    /// Builds the proxy record for a new external key store.
    pub(super) fn new_proxy(&self, input: ProxyInput) -> Result<ProxyRecord, Exception> {
        let credential = input.xks_proxy_authentication_credential.ok_or_else(missing_member)?;
        let proxy = ProxyRecord {
            connectivity: input.xks_proxy_connectivity.ok_or_else(missing_member)?,
            endpoint: input.xks_proxy_uri_endpoint.ok_or_else(missing_member)?,
            path: input.xks_proxy_uri_path.ok_or_else(missing_member)?,
            secret_key: self.seal_secret(&credential.raw_secret_access_key),
            access_key: credential.access_key_id,
            vpc_service: input.xks_proxy_vpc_endpoint_service_name,
            vpc_service_owner: input.xks_proxy_vpc_endpoint_service_owner,
        };

        check_vpc_members(&proxy)?;
        Ok(proxy)
    }

    /// Overwrites the fields of `proxy` for which the request has a value. `state` is the connection state of
    /// the proxy's key store.
    pub(super) fn update_proxy(
        &self,
        proxy: &mut ProxyRecord,
        input: ProxyInput,
        state: ConnectionState,
    ) -> Result<(), Exception> {
        if input.changes_endpoint() && state != ConnectionState::Disconnected {
            return Err(errors::store_invalid_state(
                "The proxy's endpoint can only change while the key store is disconnected: call \
                 DisconnectCustomKeyStore first.",
            ));
        }

        if let Some(credential) = input.xks_proxy_authentication_credential {
            proxy.secret_key = self.seal_secret(&credential.raw_secret_access_key);
            proxy.access_key = credential.access_key_id;
        }
        if let Some(endpoint) = input.xks_proxy_uri_endpoint {
            proxy.endpoint = endpoint;
        }
        if let Some(path) = input.xks_proxy_uri_path {
            proxy.path = path;
        }
        if let Some(connectivity) = input.xks_proxy_connectivity {
            proxy.connectivity = connectivity;
        }

        // A switch to a public endpoint drops the previous VPC settings. If the request has new ones anyway,
        // the check below rejects them.
        if !proxy.is_in_vpc() {
            proxy.vpc_service = None;
            proxy.vpc_service_owner = None;
        }
        if let Some(service) = input.xks_proxy_vpc_endpoint_service_name {
            proxy.vpc_service = Some(service);
        }
        if let Some(owner) = input.xks_proxy_vpc_endpoint_service_owner {
            proxy.vpc_service_owner = Some(owner);
        }

        check_vpc_members(proxy)
    }
}

/// Checks that a proxy has a VPC endpoint service if, and only if, its connectivity needs one.
fn check_vpc_members(proxy: &ProxyRecord) -> Result<(), Exception> {
    let is_consistent = if proxy.is_in_vpc() {
        proxy.vpc_service.is_some()
    } else {
        proxy.vpc_service.is_none() && proxy.vpc_service_owner.is_none()
    };
    if is_consistent {
        return Ok(());
    }

    Err(errors::validation(
        "XksProxyVpcEndpointServiceName is necessary with XksProxyConnectivity VPC_ENDPOINT_SERVICE. With \
         PUBLIC_ENDPOINT, leave out this member and XksProxyVpcEndpointServiceOwner.",
    ))
}

fn missing_member() -> Exception {
    errors::validation(
        "An external key store needs XksProxyUriEndpoint, XksProxyUriPath, XksProxyAuthenticationCredential \
         and XksProxyConnectivity.",
    )
}
