//! The names of the clusters that the emulated AWS APIs own, and the format of a cluster's serial number.

use std::ops::RangeInclusive;

/// The name of the cluster that holds the keys of KMS.
pub const KMS_CLUSTER: &str = "aws-kms";
/// The name of the cluster that holds the keys of Private CA.
pub const CA_CLUSTER: &str = "aws-private-ca";

/// The number of hexadecimal digits in one serial number.
const SERIAL_LEN: usize = 16;
/// The number of characters that follow `cluster-` in a cluster ID of the CloudHSM API.
const CLUSTER_ID_LENGTHS: RangeInclusive<usize> = 11..=16;

/// Returns whether a cluster holds the keys of KMS or Private CA. Such a cluster isn't for applications.
pub fn is_service_cluster(name: &str) -> bool {
    [KMS_CLUSTER, CA_CLUSTER].contains(&name)
}

/// Returns whether a name is a cluster ID of the CloudHSM API, such as `cluster-abcdefg2345`. The API manages
/// the nodes of such a cluster.
pub fn is_managed_cluster(name: &str) -> bool {
    let Some(id) = name.strip_prefix("cluster-") else { return false };

    let is_base32 = id.bytes().all(|byte| matches!(byte, b'2'..=b'7' | b'a'..=b'z' | b'A'..=b'Z'));
    is_base32 && CLUSTER_ID_LENGTHS.contains(&id.len())
}

/// Splits the serial number that a node reports, and returns the token's serial number followed by the HSMs'.
///
/// A new cluster reports 16 digits, which serve as both. If a backup is restored over the cluster, the token
/// keeps those digits, and new digits for the HSMs are appended.
pub fn split_serial(serial: &str) -> (&str, &str) {
    match serial.split_at_checked(SERIAL_LEN) {
        Some((token_serial, hsm_serial)) if !hsm_serial.is_empty() => (token_serial, hsm_serial),
        _ => (serial, serial),
    }
}
