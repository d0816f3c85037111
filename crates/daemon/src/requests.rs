//! Dispatches each request from the control socket to the component of the daemon that handles it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;

use strongroom_daemon_control::{
    ControlRequest, ControlResponse, FaultPlanCommand, Handler, RequestError, SeedKms, Status,
};

use crate::audited_requests::AuditedRequest;
use crate::aws::{Aws, SeedingError};
use crate::manager::ClusterManager;
use crate::manager::apis::ApiHost;
use crate::manager::faults::plans::FaultScope;
use crate::manager::slots::SlotUpdate;
use crate::monitoring::Monitors;
use crate::recovery::{Recovery, backup_command, retry_unavailable};

/// Handles the requests of the control socket, and records them in the audit logs.
pub(crate) struct RequestHandler {
    pub(crate) manager: Arc<ClusterManager>,
    /// The AWS APIs, or `None` in the daemon of a single SoftHSM token.
    pub(crate) aws: Option<Arc<Aws>>,
    /// Whether the AWS APIs also accept HTTPS.
    pub(crate) serves_https: bool,
    pub(crate) monitors: Arc<Monitors>,
    /// Stops the daemon.
    pub(crate) stop: Sender<()>,
}

impl Handler for RequestHandler {
    fn handle(&self, request: ControlRequest) -> Result<ControlResponse, RequestError> {
        let audited = AuditedRequest::new(&request);
        let response = self.dispatch(request);

        if let Some(audited) = audited {
            self.audit(&audited, response.is_ok());
        }
        response
    }
}

impl RequestHandler {
    #[expect(clippy::too_many_lines, reason = "a flat dispatch with one arm for each request")]
    fn dispatch(&self, request: ControlRequest) -> Result<ControlResponse, RequestError> {
        use {ControlRequest as Request, ControlResponse as Response};

        let manager = &self.manager;
        Ok(match request {
            // The daemon as a whole.
            Request::Status | Request::ReportRefusals => self.status(),
            Request::Troubles => Response::Troubles(self.monitors.problems()),
            Request::FastPasswordHashes => Response::FastPasswordHashes(manager.has_fast_password_hashes()),
            Request::IsUsed => {
                Response::IsUsed(manager.shared_state().is_used.swap(false, Ordering::Relaxed))
            }
            Request::AuditHeads => Response::AuditHeads(manager.audit_heads()),
            Request::AuditKey => Response::AuditKey(manager.audit_key().into_bytes()),
            Request::Shutdown => {
                // Ignore an error. Sending fails only if the daemon is already stopping.
                let _ = self.stop.send(());
                Response::Ending { pid: std::process::id() }
            }

            // Clusters and their nodes.
            Request::CreateCluster(cluster) => Response::Created(manager.create_cluster(cluster)?),
            Request::CreateLabeledCluster { cluster, label } => {
                Response::Created(manager.create_with(cluster, Some(label), Default::default())?)
            }
            Request::CreateClusterWithOfficers { cluster, label, officers } => {
                Response::Created(manager.create_with(cluster, label, officers)?)
            }
            Request::DeleteCluster { cluster } => {
                Response::Backup(Box::new(manager.delete_cluster(&cluster)?))
            }
            Request::AddNode { cluster } => {
                let (node, cluster) = manager.add_node(&cluster)?;
                Response::Added { node, cluster }
            }
            Request::RemoveNode { cluster, node } => Response::Cluster(manager.remove_node(&cluster, node)?),
            Request::Listen { cluster } => Response::Cluster(manager.listen(&cluster)?),
            Request::Objects { cluster } => Response::Objects(manager.object_summaries(&cluster)?),
            Request::Keys { cluster, by_label, begins } => {
                Response::Objects(manager.keys_with_prefix(&cluster, by_label, &begins)?)
            }

            // Slots, and the files that commands write.
            Request::Slots => Response::Slots(manager.record_slots(SlotUpdate::Allocate)),
            Request::SetHidden { cluster, is_hidden } => {
                manager.set_hidden(&cluster, is_hidden)?;
                Response::Done
            }
            Request::NoteWriting(file) => {
                manager.record_pending_write(file);
                Response::Done
            }

            // Certificates.
            Request::Certificates { cluster } => Response::Certificates(manager.certificates(&cluster)?),
            Request::Initialize { cluster, signed_cert, trust_anchor } => {
                Response::Certificates(manager.install_certificate(&cluster, &signed_cert, &trust_anchor)?)
            }
            Request::RenewCertificate { cluster, renewal } => {
                Response::Certificates(manager.renew_certificate(&cluster, renewal)?)
            }

            // Users and quorums.
            Request::ResetPassword(reset) => Response::Cluster(manager.reset_password(&reset)?),
            Request::HasPasswordReset { cluster } => {
                Response::HasPasswordReset(manager.has_password_reset(&cluster)?)
            }
            Request::CheckPassword { cluster, role, user, password } => {
                Response::PasswordCheck(manager.check_password(&cluster, role, &user, password.as_deref())?)
            }
            Request::QuorumSettings { cluster } => {
                Response::QuorumSettings(manager.quorum_settings(&cluster)?)
            }
            Request::ApprovalKey { cluster, officer } => {
                Response::ApprovalKey(manager.approval_key(&cluster, &officer)?)
            }

            // Backups, repairs and the rotation of keys.
            Request::Backup(command) => backup_command(manager, command)?,
            Request::RotateMaskingKey { cluster } => Response::Cluster(manager.rotate_masking_key(&cluster)?),
            Request::RotateRootKeys { keys, force } => {
                Response::RotatedKeys(Recovery::start(manager).rotate_root_keys(keys.as_ref(), force)?)
            }
            Request::AcceptStore(part) => {
                Recovery::start(manager).accept_store(&part)?;
                self.status()
            }
            Request::RetryUnserved => {
                retry_unavailable(manager);
                self.status()
            }
            Request::DeleteUnserved { cluster } => {
                Response::SetAside(Recovery::start(manager).delete_unavailable(&cluster)?)
            }
            Request::ConfirmClock => {
                manager.confirmed_time().confirm();
                manager.finish_scheduled_work();
                self.status()
            }

            // Faults.
            Request::Fault { cluster, node, fault } => {
                manager.create_service_cluster(&cluster);
                Response::Cluster(manager.fault(&cluster, node, fault)?)
            }
            Request::FaultPlan { cluster, command } => {
                if matches!(command, FaultPlanCommand::Load { .. } | FaultPlanCommand::LoadNested { .. }) {
                    manager.create_service_cluster(&cluster);
                }
                manager.plan_command(&cluster, command, FaultScope::Daemon)?
            }
            Request::AllowRemoteFaults { cluster, port } => {
                Response::FaultPort(manager.allow_remote_faults(&cluster, port, FaultScope::Cluster)?)
            }
            Request::AllowDaemonWideFaults { cluster, port } => {
                Response::FaultPort(manager.allow_remote_faults(&cluster, port, FaultScope::Daemon)?)
            }
            Request::LimitCapacity { cluster, hsm_type } => {
                Response::Cluster(manager.limit_capacity(&cluster, hsm_type)?)
            }
            Request::UnfiredFaults => Response::UnfiredFaults(manager.unfired_faults()),

            // The console, the metrics and recordings.
            Request::Monitor { console, metrics } => {
                Response::Monitor(self.monitors.start(console, metrics)?)
            }
            Request::StopConsole => Response::Monitor(self.monitors.stop_console()?),
            Request::Calls { cluster, from } => Response::Calls(manager.recorded_calls(&cluster, from)?),
            Request::FailedCalls { cluster, limit } => {
                let calls = self.monitors.failed_calls(&cluster, limit)?;
                Response::FailedCalls(calls.into_iter().map(|(call, _origin)| call).collect())
            }
            Request::FailedCallsWithOrigins { cluster, limit } => {
                Response::FailedCallsWithOrigins(self.monitors.failed_calls(&cluster, limit)?)
            }

            // The AWS APIs.
            Request::ServesHttps => Response::ServesHttps(self.serves_https),
            Request::InactiveApis => Response::Apis(manager.inactive_apis()),
            Request::AwsResources => Response::AwsResources(manager.aws_resources()?),
            Request::SeedKms(request) => self.seed_kms(&request)?,
            Request::RecordAwsCalls { file } => {
                manager.record_aws_calls(file)?;
                self.status()
            }

            // Several machines.
            Request::UseEtcd(settings) => {
                manager.use_etcd(&settings)?;
                self.status()
            }
            Request::MoveStore { cluster, to_etcd } => {
                Response::Cluster(manager.move_store(&cluster, to_etcd)?)
            }
            Request::Invite => Response::Invited(manager.invite()?),
        })
    }

    fn status(&self) -> ControlResponse {
        let aws = self.aws.as_ref().and_then(|aws| aws.address());
        ControlResponse::Status(Status { aws, ..self.manager.status() })
    }

    fn seed_kms(&self, request: &SeedKms) -> Result<ControlResponse, RequestError> {
        let seeded = match &self.aws {
            Some(aws) => aws.seed_kms(request),
            None => Err(SeedingError::NotServed),
        };
        seeded.map(ControlResponse::SeededKms).map_err(|error| RequestError::Failed(error.to_string()))
    }

    /// Records the outcome of a request in the audit logs of the clusters that the request affects.
    fn audit(&self, request: &AuditedRequest, has_succeeded: bool) {
        let Some(action) = request.audit_record(has_succeeded) else { return };

        for service in self.manager.services() {
            let name = service.cluster().name();
            if request.cluster.as_ref().is_none_or(|cluster| cluster == name) {
                self.manager.audit(name, &action);
            }
        }
    }
}
