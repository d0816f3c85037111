//! A blocking connection to an etcd cluster. It sends all calls to one member, and fails over to the next
//! member when a call gets no response.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use etcd_client::{Client, ConnectOptions, Error, GetOptions, TlsOptions};
use rustix::time::{ClockId, clock_gettime};
use strongroom_store::etcd::{
    EtcdClient, EtcdError, EtcdRecord, EtcdRevision, Operation, Transaction, TxnResponse, Watch, Watcher,
};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::convert::{prefix_end, to_record, to_response, to_txn};
use crate::error::{PERMISSION_DENIED, classify, describe};
use crate::watch::{AbortOnDrop, ResumableWatch};
use crate::{ConnectError, EtcdAddress, TlsFiles, version};

/// How long a call may take before the connection fails over to the next member.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long establishing a connection to one member may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval of keep-alive pings. It must not be shorter, because etcd closes a connection that pings more
/// than once in five seconds. etcd also closes a connection that pings while it has no call or watch.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// How long the response to a keep-alive ping may take.
const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of records that one call of [`EtcdClient::page`] returns.
const PAGE_SIZE: i64 = 500;
/// How long [`Connection::open`] waits for etcd to elect a leader. An election is likely if an etcd member
/// has just restarted together with this machine.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay between two checks for a leader.
const LEADER_RETRY_DELAY: Duration = Duration::from_millis(200);

/// A substring of the error message that a member returns while it has no leader.
const NO_LEADER: &str = "no leader";
/// The error message for a call that has timed out.
const TIMED_OUT: &str = "it took too long";

/// A connection to all members of an etcd cluster.
///
/// Failover and the resumption of watches are implemented here, on top of one `etcd-client` client for each
/// member.
pub struct Connection {
    members: Arc<Vec<Client>>,
    /// The index of the member that receives the calls.
    active_member: AtomicUsize,
    /// Sends the new index to the running watches after a failover.
    failover_sender: watch::Sender<usize>,
    runtime: Runtime,
}

impl Connection {
    /// Connects to an etcd cluster, and checks the versions of its members.
    ///
    /// # Errors
    ///
    /// Fails if the TLS settings can't be used, no member responds, or a member's version is unsupported.
    pub fn open(address: &EtcdAddress, tls: &TlsFiles) -> Result<Self, ConnectError> {
        let tls = tls.read()?;
        if tls.is_none()
            && let Some(member) = address.remote_member()
        {
            return Err(ConnectError::TlsRequired { member: member.to_owned() });
        }

        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .thread_name("etcd-client")
            .enable_all()
            .build()
            .map_err(|error| ConnectError::Setup(error.to_string()))?;
        let members =
            create_clients(&runtime, address, tls).map_err(|error| ConnectError::Setup(error.to_string()))?;

        let connection = Self {
            members: Arc::new(members),
            active_member: AtomicUsize::new(0),
            failover_sender: watch::Sender::new(0),
            runtime,
        };
        connection.wait_for_leader(address)?;
        Ok(connection)
    }

    /// Calls [`Self::check_members`], and retries while a leader election could explain its failure.
    fn wait_for_leader(&self, address: &EtcdAddress) -> Result<(), ConnectError> {
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        loop {
            match self.check_members(address) {
                Err(ConnectError::NoResponse { problem, .. })
                    if may_be_election(&problem) && Instant::now() < deadline =>
                {
                    std::thread::sleep(LEADER_RETRY_DELAY);
                }
                result => return result,
            }
        }
    }

    /// Checks the version of each member that responds, and makes the first of them the active member. Fails
    /// if no member responds.
    fn check_members(&self, address: &EtcdAddress) -> Result<(), ConnectError> {
        let mut has_active_member = false;
        let mut problem = String::new();

        for (index, member) in self.members.iter().enumerate() {
            let warning = match self.query_status(member) {
                MemberStatus::Version(version) => version::check(&version)?,
                MemberStatus::VersionHidden => None,
                MemberStatus::Unavailable(reason) => {
                    // Keep an earlier error that suggests an election, because the caller retries only for
                    // such errors. "No leader" is the clearest sign, so it replaces any other error.
                    if reason.contains(NO_LEADER) || !may_be_election(&problem) {
                        problem = reason;
                    }
                    continue;
                }
            };

            if !has_active_member {
                if let Some(warning) = warning {
                    tracing::warn!("{warning}");
                }
                self.set_active_member(index);
                has_active_member = true;
            }
        }

        if !has_active_member {
            return Err(ConnectError::NoResponse { address: address.to_string(), problem });
        }
        Ok(())
    }

    fn query_status(&self, member: &Client) -> MemberStatus {
        let mut maintenance = member.maintenance_client();
        match self.runtime.block_on(async { timeout(CALL_TIMEOUT, maintenance.status()).await }) {
            Ok(Ok(status)) => MemberStatus::Version(status.version().to_owned()),
            Ok(Err(error)) if describe(&error).contains(PERMISSION_DENIED) => MemberStatus::VersionHidden,
            Ok(Err(error)) => MemberStatus::Unavailable(describe(&error)),
            Err(_) => MemberStatus::Unavailable(TIMED_OUT.to_owned()),
        }
    }

    fn set_active_member(&self, index: usize) {
        self.active_member.store(index, Ordering::Relaxed);
        self.failover_sender.send_replace(index);
    }

    /// Runs `call` on the active member. If the member doesn't respond, later calls go to the next member.
    fn call<T>(&self, call: impl AsyncFnOnce(&mut Client) -> Result<T, Error>) -> Result<T, EtcdError> {
        let index = self.active_member.load(Ordering::Relaxed);
        let mut member = self.members[index].clone();
        let result = match self.runtime.block_on(async { timeout(CALL_TIMEOUT, call(&mut member)).await }) {
            Ok(result) => result.map_err(|error| classify(&error)),
            Err(_) => Err(EtcdError::NoResponse(TIMED_OUT.to_owned())),
        };

        // Fail over to the next member, unless a concurrent call has already done so.
        if matches!(result, Err(EtcdError::NoResponse(_)))
            && self.active_member.load(Ordering::Relaxed) == index
        {
            self.set_active_member((index + 1) % self.members.len());
        }
        result
    }
}

/// The result of querying one member's status.
enum MemberStatus {
    /// The member runs this version of etcd.
    Version(String),
    /// The member responds, but shows its status only to users with the role `root`. Only recent versions do
    /// that, so the version needs no check.
    VersionHidden,
    /// The request failed for this reason.
    Unavailable(String),
}

impl EtcdClient for Connection {
    fn transact(&self, transaction: &Transaction) -> Result<TxnResponse, EtcdError> {
        let mut operations = transaction.then.iter().chain(&transaction.otherwise);
        let is_read_only =
            operations.all(|operation| matches!(operation, Operation::Get(_) | Operation::GetAll(_)));

        // Only reads are safe to retry here, because a write that got no response may have been executed.
        let attempts = if is_read_only { self.members.len() } else { 1 };
        let response = retry_until_response(attempts, || {
            let txn = to_txn(transaction);
            self.call(async |member| member.txn(txn).await)
        })?;
        to_response(response)
    }

    fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        at: EtcdRevision,
    ) -> Result<Vec<EtcdRecord>, EtcdError> {
        // The range starts at the smallest key above `after`, which is `after` followed by a zero byte.
        let from = after.map_or_else(|| prefix.to_vec(), |after| [after, &[0]].concat());
        let options =
            GetOptions::new().with_range(prefix_end(prefix)).with_limit(PAGE_SIZE).with_revision(at);

        let mut response = retry_until_response(self.members.len() + 1, || {
            self.call(async |member| {
                // Lift gRPC's limit on the message size, because a page of large records can exceed it.
                let mut client = member.kv_client().max_decoding_message_size(usize::MAX);
                client.get(from.clone(), Some(options.clone())).await
            })
        })?;
        Ok(response.take_kvs().into_iter().map(to_record).collect())
    }

    fn watch(&self, prefix: &[u8], from: EtcdRevision, watcher: Arc<dyn Watcher>) -> Watch {
        let watch = ResumableWatch { prefix: prefix.to_vec(), from, watcher };
        let task = self.runtime.spawn(watch.run(Arc::clone(&self.members), self.failover_sender.subscribe()));
        Box::new(AbortOnDrop(task))
    }

    fn now(&self) -> Duration {
        // Unlike `Instant`, `CLOCK_BOOTTIME` keeps running while the machine is suspended.
        let now = clock_gettime(ClockId::Boottime);
        Duration::new(now.tv_sec.cast_unsigned(), u32::try_from(now.tv_nsec).unwrap_or(0))
    }

    fn unix_time(&self) -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
    }
}

/// Creates one client for each member, with the members on this machine first.
fn create_clients(
    runtime: &Runtime,
    address: &EtcdAddress,
    tls: Option<TlsOptions>,
) -> Result<Vec<Client>, Error> {
    let scheme = if tls.is_some() { "https" } else { "http" };
    let mut options = ConnectOptions::new()
        .with_connect_timeout(CONNECT_TIMEOUT)
        .with_keep_alive(PING_INTERVAL, PING_TIMEOUT)
        .with_keep_alive_while_idle(false)
        .with_require_leader(true);
    if let Some(tls) = tls {
        options = options.with_tls(tls);
    }

    let mut clients = Vec::new();
    for member in address.nearest_first() {
        let endpoint = format!("{scheme}://{member}");
        clients.push(runtime.block_on(Client::connect([endpoint], Some(options.clone())))?);
    }
    Ok(clients)
}

/// Runs `call` up to `attempts` times, for as long as it fails with [`EtcdError::NoResponse`].
fn retry_until_response<T>(attempts: usize, call: impl Fn() -> Result<T, EtcdError>) -> Result<T, EtcdError> {
    let mut result = Err(EtcdError::NoResponse("no member was contacted".to_owned()));
    for _ in 0..attempts {
        result = call();
        if !matches!(result, Err(EtcdError::NoResponse(_))) {
            break;
        }
    }
    result
}

/// Returns whether a leader election could explain a call's error message.
///
/// A timeout counts too, because a member that has just started accepts connections, but doesn't respond
/// until a leader is elected.
fn may_be_election(message: &str) -> bool {
    message.contains(NO_LEADER) || message == TIMED_OUT
}
