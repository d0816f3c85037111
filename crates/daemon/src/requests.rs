//! Passes each request of the control socket to the part that carries it out.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;

use strongroom_daemon_control::{
    ControlRequest, ControlResponse, FaultPlanCommand, Handler, RequestError, Status,
};

use crate::audited_requests::AuditedRequest;
use crate::aws::{Aws, SeedingError};
use crate::manager::ClusterManager;
use crate::manager::apis::ApiHost;
use crate::manager::faults::plans::FaultScope;
use crate::monitoring::Monitors;
use crate::recovery::{Recovery, backup_command, retry_unavailable};

/// Carries out the requests of the control socket.
pub(crate) struct RequestHandler {
    pub(crate) manager: Arc<ClusterManager>,
    /// `None` in the daemon of a token.
    pub(crate) aws: Option<Arc<Aws>>,
    /// Whether the AWS APIs also speak TLS.
    pub(crate) serves_https: bool,
    pub(crate) monitors: Arc<Monitors>,
    pub(crate) end: Sender<()>,
}

impl Handler for RequestHandler {
    fn handle(&self, request: ControlRequest) -> Result<ControlResponse, RequestError> {
        let audited = AuditedRequest::new(&request);
        let response = self.carry_out(request);
        if let Some(request) = audited
            && let Some(action) = request.record(response.is_ok())
        {
            for service in self.manager.services() {
                let name = service.cluster().name();
                if request.cluster.as_ref().is_none_or(|cluster| cluster == name) {
                    self.manager.audit(name, &action);
                }
            }
        }
        response
    }
}

impl RequestHandler {
    fn carry_out(&self, request: ControlRequest) -> Result<ControlResponse, RequestError> {
        let response = match request {
            ControlRequest::Status => {
                let aws = self.aws.as_ref().and_then(|aws| aws.address());
                Ok(ControlResponse::Status(Status { aws, ..self.manager.status() }))
            }
            ControlRequest::AuditHeads => Ok(ControlResponse::AuditHeads(self.manager.audit_heads())),
            ControlRequest::CreateCluster(wanted) => {
                self.manager.create_cluster(wanted).map(ControlResponse::Created)
            }
            ControlRequest::CreateLabeledCluster { cluster, label } => self
                .manager
                .create_with(cluster, Some(label), Default::default())
                .map(ControlResponse::Created),
            ControlRequest::CreateClusterWithOfficers { cluster, label, officers } => {
                self.manager.create_with(cluster, label, officers).map(ControlResponse::Created)
            }
            ControlRequest::Fault { cluster, node, fault } => {
                self.manager.create_service_cluster(&cluster);
                self.manager.fault(&cluster, node, fault).map(ControlResponse::Cluster)
            }
            ControlRequest::AddNode { cluster } => {
                let (node, cluster) = self.manager.add_node(&cluster)?;
                Ok(ControlResponse::Added { node, cluster })
            }
            ControlRequest::RemoveNode { cluster, node } => {
                self.manager.remove_node(&cluster, node).map(ControlResponse::Cluster)
            }
            ControlRequest::Backup(command) => return Ok(backup_command(&self.manager, command)?),
            ControlRequest::RotateRootKeys { keys, force } => Ok(ControlResponse::RotatedKeys(
                Recovery::begin(&self.manager).rotate_root_keys(keys.as_ref(), force)?,
            )),
            ControlRequest::AcceptStore(part) => {
                Recovery::begin(&self.manager).accept_store(&part)?;
                return self.handle(ControlRequest::Status);
            }
            ControlRequest::RetryUnserved => {
                retry_unavailable(&self.manager);
                return self.handle(ControlRequest::Status);
            }
            ControlRequest::ConfirmClock => {
                self.manager.confirmed_time().confirm();
                self.manager.finish_scheduled_work();
                return self.handle(ControlRequest::Status);
            }
            ControlRequest::AuditKey => Ok(ControlResponse::AuditKey(self.manager.audit_key().into_bytes())),
            ControlRequest::Certificates { cluster } => {
                self.manager.certificates(&cluster).map(ControlResponse::Certificates)
            }
            ControlRequest::Initialize { cluster, signed_cert, trust_anchor } => self
                .manager
                .install_certificate(&cluster, &signed_cert, &trust_anchor)
                .map(ControlResponse::Certificates),
            ControlRequest::RenewCertificate { cluster, renewal } => {
                self.manager.renew_certificate(&cluster, renewal).map(ControlResponse::Certificates)
            }
            ControlRequest::ResetPassword(reset) => {
                self.manager.reset_password(&reset).map(ControlResponse::Cluster)
            }
            ControlRequest::HasPasswordReset { cluster } => {
                self.manager.has_password_reset(&cluster).map(ControlResponse::HasPasswordReset)
            }
            ControlRequest::CheckPassword { cluster, role, user, password } => self
                .manager
                .check_password(&cluster, role, &user, password.as_deref())
                .map(ControlResponse::PasswordCheck),
            ControlRequest::QuorumSettings { cluster } => {
                self.manager.quorum_settings(&cluster).map(ControlResponse::QuorumSettings)
            }
            ControlRequest::ApprovalKey { cluster, officer } => {
                self.manager.approval_key(&cluster, &officer).map(ControlResponse::ApprovalKey)
            }
            ControlRequest::NoteWriting(file) => {
                self.manager.record_pending_write(file);
                Ok(ControlResponse::Done)
            }
            ControlRequest::Slots => Ok(ControlResponse::Slots(self.manager.record_slots(true))),
            ControlRequest::SetHidden { cluster, is_hidden } => {
                self.manager.set_hidden(&cluster, is_hidden).map(|()| ControlResponse::Done)
            }
            ControlRequest::InactiveApis => Ok(ControlResponse::Apis(self.manager.inactive_apis())),
            ControlRequest::RotateMaskingKey { cluster } => {
                self.manager.rotate_masking_key(&cluster).map(ControlResponse::Cluster)
            }
            ControlRequest::DeleteCluster { cluster } => {
                self.manager.delete_cluster(&cluster).map(Box::new).map(ControlResponse::Backup)
            }
            ControlRequest::DeleteUnserved { cluster } => {
                Ok(ControlResponse::SetAside(Recovery::begin(&self.manager).delete_unavailable(&cluster)?))
            }
            ControlRequest::Listen { cluster } => self.manager.listen(&cluster).map(ControlResponse::Cluster),
            ControlRequest::FaultPlan { cluster, command } => {
                if matches!(command, FaultPlanCommand::Load { .. } | FaultPlanCommand::LoadNested { .. }) {
                    self.manager.create_service_cluster(&cluster);
                }
                self.manager.plan_command(&cluster, command, FaultScope::Daemon)
            }
            ControlRequest::AllowRemoteFaults { cluster, port } => self
                .manager
                .allow_remote_faults(&cluster, port, FaultScope::Cluster)
                .map(ControlResponse::FaultPort),
            ControlRequest::AllowDaemonWideFaults { cluster, port } => self
                .manager
                .allow_remote_faults(&cluster, port, FaultScope::Daemon)
                .map(ControlResponse::FaultPort),
            ControlRequest::FailedCalls { cluster, limit } => self
                .monitors
                .failed_calls(&cluster, limit)
                .map(|calls| ControlResponse::FailedCalls(calls.into_iter().map(|(call, _)| call).collect())),
            ControlRequest::FailedCallsWithOrigins { cluster, limit } => {
                self.monitors.failed_calls(&cluster, limit).map(ControlResponse::FailedCallsWithOrigins)
            }
            ControlRequest::ReportRefusals => return self.handle(ControlRequest::Status),
            ControlRequest::LimitCapacity { cluster, hsm_type } => {
                self.manager.limit_capacity(&cluster, hsm_type).map(ControlResponse::Cluster)
            }
            ControlRequest::Calls { cluster, from } => {
                self.manager.recorded_calls(&cluster, from).map(ControlResponse::Calls)
            }
            ControlRequest::Objects { cluster } => {
                self.manager.object_summaries(&cluster).map(ControlResponse::Objects)
            }
            ControlRequest::Monitor { console, metrics } => {
                Ok(ControlResponse::Monitor(self.monitors.start(console, metrics)?))
            }
            ControlRequest::RecordAwsCalls { file } => {
                self.manager.record_aws_calls(file)?;
                return self.handle(ControlRequest::Status);
            }
            ControlRequest::AwsResources => self.manager.aws_resources().map(ControlResponse::AwsResources),
            ControlRequest::SeedKms(request) => {
                let seeded =
                    self.aws.as_ref().ok_or(SeedingError::NotServed).and_then(|aws| aws.seed_kms(&request));
                return seeded
                    .map(ControlResponse::SeededKms)
                    .map_err(|error| RequestError::Failed(error.to_string()));
            }
            ControlRequest::ServesHttps => Ok(ControlResponse::ServesHttps(self.serves_https)),
            ControlRequest::UnfiredFaults => {
                Ok(ControlResponse::UnfiredFaults(self.manager.unfired_faults()))
            }
            ControlRequest::IsUsed => Ok(ControlResponse::IsUsed(
                self.manager.shared_state().is_used.swap(false, Ordering::Relaxed),
            )),
            ControlRequest::StopConsole => Ok(ControlResponse::Monitor(self.monitors.stop_console()?)),
            ControlRequest::Troubles => Ok(ControlResponse::Troubles(self.monitors.problems())),
            ControlRequest::FastPasswordHashes => {
                Ok(ControlResponse::FastPasswordHashes(self.manager.has_fast_password_hashes()))
            }
            ControlRequest::Keys { cluster, by_label, begins } => {
                self.manager.keys_with_prefix(&cluster, by_label, &begins).map(ControlResponse::Objects)
            }
            ControlRequest::UseEtcd(settings) => {
                self.manager.use_etcd(&settings)?;
                return self.handle(ControlRequest::Status);
            }
            ControlRequest::MoveStore { cluster, to_etcd } => {
                self.manager.move_store(&cluster, to_etcd).map(ControlResponse::Cluster)
            }
            ControlRequest::Invite => self.manager.invite().map(ControlResponse::Invited),
            ControlRequest::Shutdown => {
                // This fails only if the daemon is stopping already.
                let _ = self.end.send(());
                Ok(ControlResponse::Ending { pid: std::process::id() })
            }
        };
        Ok(response?)
    }
}
