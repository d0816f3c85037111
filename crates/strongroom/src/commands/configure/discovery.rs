//! Gets the addresses of a cluster's nodes from the AWS API.

use std::env;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use strongroom_model::DEFAULT_PORT;

use super::http::Endpoint;
use super::sigv4::{Credentials, headers};
use crate::error::{CliError, ErrorCode};

/// The default address of the AWS API.
const ENDPOINT: &str = "http://127.0.0.1:5556";
const REGION: &str = "us-east-1";

/// Returns the addresses of a cluster's nodes.
pub(super) fn addresses(
    id: &str,
    endpoint: Option<&str>,
    region: Option<&str>,
) -> Result<Vec<(String, u16)>, CliError> {
    // A variable that a script filled from a file can end in a carriage return.
    let variable =
        |name| env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty());
    let endpoint = endpoint
        .map(str::to_owned)
        .or_else(|| variable("AWS_ENDPOINT_URL_CLOUDHSM_V2"))
        .or_else(|| variable("AWS_ENDPOINT_URL"))
        .unwrap_or_else(|| ENDPOINT.to_owned());
    let endpoint = Endpoint::parse(&endpoint)?;
    let region = region
        .map(str::to_owned)
        .or_else(|| variable("AWS_DEFAULT_REGION"))
        .or_else(|| variable("AWS_REGION"))
        .unwrap_or_else(|| REGION.to_owned());
    let credentials = match (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY")) {
        (Some(id), Some(secret)) => Some(Credentials { id, secret, token: variable("AWS_SESSION_TOKEN") }),
        // Only a signature carries the region, and sudo drops the variables.
        _ if region != REGION && endpoint.is_loopback() => {
            Some(Credentials { id: "unused".to_owned(), secret: "unused".to_owned(), token: None })
        }
        _ => None,
    };
    if credentials.is_none() && !endpoint.is_loopback() {
        return Err(CliError::new(
            ErrorCode::Aws,
            format!(
                "the AWS API at {} is on another machine, so the call must be signed: set \
                 AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
                endpoint.authority
            ),
        ));
    }
    let body = json!({ "Filters": { "clusterIds": [id] } }).to_string();
    let mut sent = vec![
        ("content-type".to_owned(), "application/x-amz-json-1.1".to_owned()),
        ("x-amz-target".to_owned(), "BaldrApiService.DescribeClusters".to_owned()),
    ];
    if let Some(by) = credentials {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
        sent.extend(headers(&by, &region, now, &endpoint.authority, &sent, &body));
    }
    let (status, answer) = endpoint.post(&sent, &body)?;
    let strange = || {
        CliError::new(
            ErrorCode::Aws,
            format!("the AWS API at {} sent a response that can't be read", endpoint.authority),
        )
    };
    let answer: Value = serde_json::from_str(&answer).map_err(|_| strange())?;
    if status != 200 {
        let of = |key: &str| answer.get(key).and_then(Value::as_str);
        let message =
            of("message").or_else(|| of("Message")).or_else(|| of("__type")).unwrap_or("it doesn't say why");
        return Err(CliError::new(
            ErrorCode::Aws,
            format!("the AWS API at {} refused the call (status {status}): {message}", endpoint.authority),
        ));
    }
    let mut nodes = nodes(id, &region, &answer).ok_or_else(strange)??;
    // Nodes that listen at all addresses are where the API is.
    nodes
        .iter_mut()
        .filter(|(host, _)| host == "0.0.0.0")
        .for_each(|(host, _)| host.clone_from(&endpoint.host));
    Ok(nodes)
}

/// Returns the nodes in an answer, or `None` if the answer has another format.
fn nodes(id: &str, region: &str, answer: &Value) -> Option<Result<Vec<(String, u16)>, CliError>> {
    let clusters = answer.get("Clusters")?.as_array()?;
    let Some(cluster) = clusters.iter().find(|cluster| cluster["ClusterId"] == id) else {
        return Some(Err(CliError::new(
            ErrorCode::NoCluster,
            format!("there is no cluster {id} in region {region}: check --region and --endpoint"),
        )));
    };
    let nodes = cluster.get("Hsms")?.as_array()?;
    let active = nodes.iter().filter(|node| node["State"] == "ACTIVE");
    let addresses: Vec<_> =
        active.filter_map(|node| Some((node["EniIp"].as_str()?.to_owned(), DEFAULT_PORT))).collect();
    Some(match addresses.is_empty() {
        true => Err(CliError::new(
            ErrorCode::Aws,
            format!("cluster {id} has no active HSM: create one with `aws cloudhsmv2 create-hsm`"),
        )),
        false => Ok(addresses),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn active_nodes_are_taken_from_the_answer() {
        let answer = json!({ "Clusters": [{ "ClusterId": "cluster-a", "Hsms": [
            { "State": "ACTIVE", "EniIp": "127.5.5.5" }, { "State": "CREATE_IN_PROGRESS" },
            { "State": "ACTIVE", "EniIp": "127.5.5.6" },
        ]}]});
        let found = nodes("cluster-a", "r", &answer).unwrap().unwrap();
        assert_eq!(found, [("127.5.5.5".to_owned(), 2223), ("127.5.5.6".to_owned(), 2223)]);
        let error = nodes("cluster-b", "r", &answer).unwrap().unwrap_err().to_string();
        assert!(error.contains("no cluster cluster-b in region r"), "{error}");
        let empty = json!({ "Clusters": [{ "ClusterId": "cluster-a", "Hsms": [] }] });
        assert!(nodes("cluster-a", "r", &empty).unwrap().unwrap_err().to_string().contains("create-hsm"));
        assert!(nodes("cluster-a", "r", &json!({})).is_none());
    }
}
