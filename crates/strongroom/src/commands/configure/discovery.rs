//! Discovers the addresses of a cluster's nodes with the `DescribeClusters` call of the AWS CloudHSM API.

use std::env;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use strongroom_model::DEFAULT_PORT;

use super::http::Endpoint;
use super::sigv4::{Credentials, signature_headers};
use crate::error::{CliError, ErrorCode};

/// The address at which a local daemon serves the AWS APIs by default.
const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:5556";
const DEFAULT_REGION: &str = "us-east-1";

/// Returns the host and the port of each active node of the cluster `id`.
///
/// `endpoint` and `region` are the values of `--endpoint` and `--region`, which take precedence over AWS's
/// environment variables.
pub(super) fn node_addresses(
    id: &str,
    endpoint: Option<&str>,
    region: Option<&str>,
) -> Result<Vec<(String, u16)>, CliError> {
    let url = setting(endpoint, ["AWS_ENDPOINT_URL_CLOUDHSM_V2", "AWS_ENDPOINT_URL"], DEFAULT_ENDPOINT);
    let endpoint = Endpoint::parse(&url)?;
    let region = setting(region, ["AWS_DEFAULT_REGION", "AWS_REGION"], DEFAULT_REGION);

    let response = describe_cluster(id, &endpoint, &region)?;
    let mut addresses = active_nodes(id, &region, &response)?.ok_or_else(|| malformed_response(&endpoint))?;

    // 0.0.0.0 means that a node listens on all interfaces, so the node is addressed by the API's host
    // instead.
    for (host, _) in &mut addresses {
        if host == "0.0.0.0" {
            host.clone_from(&endpoint.host);
        }
    }
    Ok(addresses)
}

/// Returns the value of an option, or else of the first of `variables` that is set, or else `default`.
fn setting(option: Option<&str>, variables: [&str; 2], default: &str) -> String {
    if let Some(value) = option {
        return value.to_owned();
    }
    variables.into_iter().find_map(env_value).unwrap_or_else(|| default.to_owned())
}

/// Returns the value of an environment variable, unless it's empty. Whitespace is trimmed, because a value
/// that a script has read from a file can end in a carriage return.
fn env_value(name: &str) -> Option<String> {
    let value = env::var(name).ok()?;
    let value = value.trim();
    if value.is_empty() { None } else { Some(value.to_owned()) }
}

/// Calls `DescribeClusters` for one cluster, and returns the parsed response.
fn describe_cluster(id: &str, endpoint: &Endpoint, region: &str) -> Result<Value, CliError> {
    let body = json!({ "Filters": { "clusterIds": [id] } }).to_string();
    let mut headers = vec![
        ("content-type".to_owned(), "application/x-amz-json-1.1".to_owned()),
        // `BaldrApiService` is the target prefix of AWS's CloudHSM API.
        ("x-amz-target".to_owned(), "BaldrApiService.DescribeClusters".to_owned()),
    ];
    if let Some(credentials) = credentials(endpoint, region)? {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
        headers.extend(signature_headers(&credentials, region, now, &endpoint.authority, &headers, &body));
    }

    let (status, response) = endpoint.post(&headers, &body)?;
    let response: Value = serde_json::from_str(&response).map_err(|_| malformed_response(endpoint))?;
    if status != 200 {
        return Err(rejection_error(endpoint, status, &response));
    }
    Ok(response)
}

/// Returns the credentials that sign the call, or `None` if the call needs no signature. Fails if the
/// environment has no credentials and the API is on another machine.
fn credentials(endpoint: &Endpoint, region: &str) -> Result<Option<Credentials>, CliError> {
    if let Some(id) = env_value("AWS_ACCESS_KEY_ID")
        && let Some(secret) = env_value("AWS_SECRET_ACCESS_KEY")
    {
        return Ok(Some(Credentials { id, secret, token: env_value("AWS_SESSION_TOKEN") }));
    }

    if !endpoint.is_loopback() {
        let message = format!(
            "the AWS API at {} is on another machine, so the call must be signed: set \
             AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            endpoint.authority
        );
        return Err(CliError::new(ErrorCode::Aws, message));
    }

    // A local API needs no real credentials, which are often missing because sudo drops the variables. But
    // the API learns the region only from a signature. So for a region other than the default, the call is
    // signed with placeholder credentials.
    if region != DEFAULT_REGION {
        return Ok(Some(Credentials { id: "unused".to_owned(), secret: "unused".to_owned(), token: None }));
    }
    Ok(None)
}

/// Extracts the addresses of the cluster's active nodes from a response. Returns `None` if the response
/// doesn't have the structure of `DescribeClusters`.
fn active_nodes(id: &str, region: &str, response: &Value) -> Result<Option<Vec<(String, u16)>>, CliError> {
    let Some(clusters) = response["Clusters"].as_array() else { return Ok(None) };
    let Some(cluster) = clusters.iter().find(|cluster| cluster["ClusterId"] == id) else {
        let message = format!("there is no cluster {id} in region {region}: check --region and --endpoint");
        return Err(CliError::new(ErrorCode::NoCluster, message));
    };

    let Some(nodes) = cluster["Hsms"].as_array() else { return Ok(None) };
    let active = nodes.iter().filter(|node| node["State"] == "ACTIVE");
    let addresses: Vec<_> =
        active.filter_map(|node| Some((node["EniIp"].as_str()?.to_owned(), DEFAULT_PORT))).collect();

    if addresses.is_empty() {
        let message = format!("cluster {id} has no active HSM: create one with `aws cloudhsmv2 create-hsm`");
        return Err(CliError::new(ErrorCode::Aws, message));
    }
    Ok(Some(addresses))
}

/// Returns the error for a response whose status isn't 200.
fn rejection_error(endpoint: &Endpoint, status: u16, response: &Value) -> CliError {
    let reason = ["message", "Message", "__type"].into_iter().find_map(|member| response[member].as_str());
    let message = format!(
        "the AWS API at {} rejected the call (status {status}): {}",
        endpoint.authority,
        reason.unwrap_or("no reason was given")
    );
    CliError::new(ErrorCode::Aws, message)
}

fn malformed_response(endpoint: &Endpoint) -> CliError {
    let message = format!("the AWS API at {} sent a response that can't be read", endpoint.authority);
    CliError::new(ErrorCode::Aws, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn active_nodes_are_taken_from_the_answer() {
        let response = json!({ "Clusters": [{ "ClusterId": "cluster-a", "Hsms": [
            { "State": "ACTIVE", "EniIp": "127.5.5.5" }, { "State": "CREATE_IN_PROGRESS" },
            { "State": "ACTIVE", "EniIp": "127.5.5.6" },
        ]}]});
        let found = active_nodes("cluster-a", "r", &response).unwrap().unwrap();
        assert_eq!(found, [("127.5.5.5".to_owned(), 2223), ("127.5.5.6".to_owned(), 2223)]);

        let error = active_nodes("cluster-b", "r", &response).unwrap_err().to_string();
        assert!(error.contains("no cluster cluster-b in region r"), "{error}");

        let empty = json!({ "Clusters": [{ "ClusterId": "cluster-a", "Hsms": [] }] });
        assert!(active_nodes("cluster-a", "r", &empty).unwrap_err().to_string().contains("create-hsm"));
        assert!(active_nodes("cluster-a", "r", &json!({})).unwrap().is_none());
    }
}
