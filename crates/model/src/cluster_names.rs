//! The names of the clusters that the AWS APIs own, and the format of a cluster's serial number.

/// The name of the cluster that holds the keys of KMS.
pub const KMS_CLUSTER: &str = "aws-kms";
/// The name of the cluster that holds the keys of Private CA.
pub const CA_CLUSTER: &str = "aws-private-ca";

/// The number of hexadecimal digits in one serial number.
const SERIAL_LEN: usize = 16;

/// Returns whether a cluster holds the keys of KMS or Private CA. Such a cluster isn't for applications.
pub fn is_service_cluster(name: &str) -> bool {
    [KMS_CLUSTER, CA_CLUSTER].contains(&name)
}

/// Returns whether a name is a cluster ID of the CloudHSM API, such as `cluster-abcdefg2345`. The API manages
/// the nodes of such a cluster.
pub fn is_managed_cluster(name: &str) -> bool {
    let Some(id) = name.strip_prefix("cluster-") else { return false };

    let is_base32 = id.bytes().all(|byte| matches!(byte, b'2'..=b'7' | b'a'..=b'z' | b'A'..=b'Z'));
    is_base32 && (11..=16).contains(&id.len())
}

/// Splits the serial number that nodes report into the token's serial number and that of the HSMs.
///
/// At first, the same 16 digits serve as both. A restore in place keeps them for the token, and appends new
/// digits for the HSMs.
pub fn split_serial(serial: &str) -> (&str, &str) {
    match serial.split_at_checked(SERIAL_LEN) {
        Some((token_serial, hsm_serial)) if !hsm_serial.is_empty() => (token_serial, hsm_serial),
        _ => (serial, serial),
    }
}
