//! Extracts the content from a [`ControlResponse`], so that [`call`](crate::call) can return a concrete type.

use std::path::PathBuf;

use strongroom_daemon_home::AwsApi;
use strongroom_model::{Blob, NodeId};
use strongroom_wire::QuorumSettings;

use super::{
    AuditHead, BackupInfo, CallOrigin, ClusterCertificates, ClusterProblems, ClusterStatus, ControlResponse,
    FailedCall, FaultPlanStatus, Invited, MonitorStatus, ObjectSummary, PasswordCheck, Problem,
    RecordedCalls, Restored, RotatedKeys, SeededKms, Slots, Status, UnfiredFaults, VerifiedBackup,
};

/// A type that one or more variants of [`ControlResponse`] carry as their content.
pub trait FromResponse: Sized {
    /// Returns the content of `response`, or `None` if the response's variant doesn't carry this type.
    fn from_response(response: ControlResponse) -> Option<Self>;
}

/// Implements [`FromResponse`] for each entry of the form `Type: Pattern => content`.
macro_rules! from_response {
    ($($type:ty: $pattern:pat => $content:expr,)*) => {$(
        impl FromResponse for $type {
            fn from_response(response: ControlResponse) -> Option<Self> {
                use ControlResponse::*;
                if let $pattern = response { Some($content) } else { None }
            }
        }
    )*};
}

from_response! {
    Status: Status(status) => status,
    ClusterStatus: Created(cluster) | Cluster(cluster) => cluster,
    (NodeId, ClusterStatus): Added { node, cluster } => (node, cluster),
    Vec<AuditHead>: AuditHeads(heads) => heads,
    BackupInfo: Backup(backup) => *backup,
    Vec<BackupInfo>: Backups(backups) => backups,
    Restored: Restored(restored) => *restored,
    Vec<Problem>: Disagreements(problems) => problems,
    RotatedKeys: RotatedKeys(rotated) => rotated,
    Blob: AuditKey(key) => key,
    VerifiedBackup: Verified(verified) => verified,
    ClusterCertificates: Certificates(certificates) => certificates,
    FaultPlanStatus: FaultPlan(status) => status,
    UnfiredFaults: UnfiredFaults(faults) => faults,
    RecordedCalls: Calls(calls) => calls,
    MonitorStatus: Monitor(status) => status,
    Invited: Invited(invited) => invited,
    PathBuf: SetAside(directory) => directory,
    Vec<(FailedCall, CallOrigin)>: FailedCallsWithOrigins(calls) => calls,
    Option<u16>: FaultPort(port) => port,
    u32: Ending { pid } => pid,
    Vec<(String, String)>: AwsResources(resources) => resources,
    Slots: Slots(slots) => slots,
    Vec<AwsApi>: Apis(apis) => apis,
    SeededKms: SeededKms(seeded) => seeded,
    Option<Vec<u8>>: ApprovalKey(key) => key,
    PasswordCheck: PasswordCheck(result) => result,
    QuorumSettings: QuorumSettings(settings) => settings,
    Vec<ObjectSummary>: Objects(objects) => objects,
    Vec<ClusterProblems>: Troubles(problems) => problems,
    bool: FastPasswordHashes(flag) | HasPasswordReset(flag) | ServesHttps(flag) | IsUsed(flag) => flag,
}

/// Accepts any response, for callers that only need to know that the request has succeeded.
impl FromResponse for () {
    fn from_response(_: ControlResponse) -> Option<Self> {
        Some(())
    }
}
