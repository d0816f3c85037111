//! The names of clusters that the AWS APIs own.

/// The cluster with the keys of KMS.
pub const KMS_CLUSTER: &str = "aws-kms";
/// The cluster with the keys of Private CA.
pub const CA_CLUSTER: &str = "aws-private-ca";

/// Returns whether a cluster has the keys of KMS or Private CA, and so isn't for applications.
pub fn is_service_cluster(name: &str) -> bool {
    [KMS_CLUSTER, CA_CLUSTER].contains(&name)
}

/// Returns whether a name is a cluster ID of CloudHSM's API. That API decides on the nodes of such a cluster.
pub fn is_managed_cluster(name: &str) -> bool {
    name.strip_prefix("cluster-").is_some_and(|id| {
        (11..=16).contains(&id.len())
            && id.bytes().all(|byte| matches!(byte, b'2'..=b'7' | b'a'..=b'z' | b'A'..=b'Z'))
    })
}

/// Splits the serial number that nodes report into the token's and the HSMs'. They are the same 16 digits
/// until a restore in place, which keeps the first and appends a new second one.
pub fn split_serial(serial: &str) -> (&str, &str) {
    serial.split_at_checked(16).filter(|(_, of_hsms)| !of_hsms.is_empty()).unwrap_or((serial, serial))
}
