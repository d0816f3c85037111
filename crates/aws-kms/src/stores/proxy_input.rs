//! The members of requests about the proxy of an external key store.

use serde::Deserialize;
use strongroom_aws::{Exception, Secret};

use crate::records::{ConnectionState, ProxyRecord};
use crate::{Kms, errors};

#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ProxyInput {
    xks_proxy_uri_endpoint: Option<String>,
    xks_proxy_uri_path: Option<String>,
    xks_proxy_vpc_endpoint_service_name: Option<String>,
    xks_proxy_vpc_endpoint_service_owner: Option<String>,
    xks_proxy_authentication_credential: Option<ProxyCredential>,
    xks_proxy_connectivity: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ProxyCredential {
    access_key_id: String,
    raw_secret_access_key: Secret,
}

impl ProxyInput {
    pub(crate) fn is_empty(&self) -> bool {
        self.xks_proxy_uri_endpoint.is_none()
            && self.xks_proxy_uri_path.is_none()
            && self.xks_proxy_vpc_endpoint_service_name.is_none()
            && self.xks_proxy_vpc_endpoint_service_owner.is_none()
            && self.xks_proxy_authentication_credential.is_none()
            && self.xks_proxy_connectivity.is_none()
    }
}

impl Kms {
    pub(crate) fn new_proxy(&self, input: ProxyInput) -> Result<ProxyRecord, Exception> {
        let missing = || {
            errors::validation(
                "An external key store needs XksProxyUriEndpoint, XksProxyUriPath, XksProxyAuthenticationCredential and \
                 XksProxyConnectivity.",
            )
        };
        let credential = input.xks_proxy_authentication_credential.ok_or_else(missing)?;
        let proxy = ProxyRecord {
            connectivity: input.xks_proxy_connectivity.ok_or_else(missing)?,
            endpoint: input.xks_proxy_uri_endpoint.ok_or_else(missing)?,
            path: input.xks_proxy_uri_path.ok_or_else(missing)?,
            secret_key: self.seal_secret(&credential.raw_secret_access_key),
            access_key: credential.access_key_id,
            vpc_service: input.xks_proxy_vpc_endpoint_service_name,
            vpc_service_owner: input.xks_proxy_vpc_endpoint_service_owner,
        };
        check_service(&proxy)?;
        Ok(proxy)
    }

    pub(crate) fn update_proxy(
        &self,
        proxy: &mut ProxyRecord,
        input: ProxyInput,
        state: ConnectionState,
    ) -> Result<(), Exception> {
        let moves = input.xks_proxy_connectivity.is_some()
            || input.xks_proxy_uri_endpoint.is_some()
            || input.xks_proxy_vpc_endpoint_service_name.is_some()
            || input.xks_proxy_vpc_endpoint_service_owner.is_some();
        if moves && state != ConnectionState::Disconnected {
            return Err(errors::store_invalid_state(
                "The proxy's endpoint can only change while the key store is disconnected: call DisconnectCustomKeyStore first.",
            ));
        }
        if let Some(credential) = input.xks_proxy_authentication_credential {
            proxy.secret_key = self.seal_secret(&credential.raw_secret_access_key);
            proxy.access_key = credential.access_key_id;
        }
        let replace = |old: &mut String, new: Option<String>| {
            if let Some(new) = new {
                *old = new;
            }
        };
        replace(&mut proxy.endpoint, input.xks_proxy_uri_endpoint);
        replace(&mut proxy.path, input.xks_proxy_uri_path);
        replace(&mut proxy.connectivity, input.xks_proxy_connectivity);
        if !proxy.is_in_vpc() {
            (proxy.vpc_service, proxy.vpc_service_owner) = (None, None);
        }
        if input.xks_proxy_vpc_endpoint_service_name.is_some() {
            proxy.vpc_service = input.xks_proxy_vpc_endpoint_service_name;
        }
        if input.xks_proxy_vpc_endpoint_service_owner.is_some() {
            proxy.vpc_service_owner = input.xks_proxy_vpc_endpoint_service_owner;
        }
        check_service(proxy)
    }
}

impl ProxyRecord {
    /// Returns whether AWS would reach it through a VPC endpoint service, and not by the internet.
    pub(crate) fn is_in_vpc(&self) -> bool {
        self.connectivity == "VPC_ENDPOINT_SERVICE"
    }
}

fn check_service(proxy: &ProxyRecord) -> Result<(), Exception> {
    let is_complete = match proxy.is_in_vpc() {
        true => proxy.vpc_service.is_some(),
        false => proxy.vpc_service.is_none() && proxy.vpc_service_owner.is_none(),
    };
    if is_complete {
        return Ok(());
    }
    Err(errors::validation(
        "XksProxyVpcEndpointServiceName is necessary with XksProxyConnectivity VPC_ENDPOINT_SERVICE. With PUBLIC_ENDPOINT, leave out \
         this member and XksProxyVpcEndpointServiceOwner.",
    ))
}
