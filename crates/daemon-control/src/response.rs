//! The types that [`call`](crate::call) can return.

use std::path::PathBuf;

use strongroom_daemon_home::AwsApi;
use strongroom_model::{Blob, NodeId};
use strongroom_wire::QuorumSettings;

use super::{
    AuditHead, BackupInfo, CallOrigin, ClusterCertificates, ClusterStatus, ClusterTroubles, ControlResponse,
    FailedCall, FaultPlanStatus, Invited, MonitorStatus, ObjectSummary, PasswordCheck, RecordedCalls,
    Restored, RotatedKeys, SeededKms, Slots, Status, Trouble, UnfiredFaults, VerifiedBackup,
};

/// The content of one kind of [`ControlResponse`].
pub trait FromResponse: Sized {
    /// Returns the content, or `None` if the response is of another kind.
    fn from_response(response: ControlResponse) -> Option<Self>;
}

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
    Vec<Trouble>: Disagreements(troubles) => troubles,
    RotatedKeys: RotatedKeys(rotated) => rotated,
    Blob: AuditKey(key) => key,
    VerifiedBackup: Verified(verified) => verified,
    ClusterCertificates: Certificates(certificates) => certificates,
    FaultPlanStatus: FaultPlan(status) => status,
    UnfiredFaults: UnfiredFaults(faults) => faults,
    RecordedCalls: Calls(calls) => calls,
    MonitorStatus: Monitor(status) => status,
    Invited: Invited(invited) => invited,
    PathBuf: SetAside(folder) => folder,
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
    Vec<ClusterTroubles>: Troubles(troubles) => troubles,
    bool: FastPasswordHashes(answer) | HasPasswordReset(answer) | ServesHttps(answer) | IsUsed(answer) => answer,
}

impl FromResponse for () {
    fn from_response(_: ControlResponse) -> Option<Self> {
        Some(())
    }
}
