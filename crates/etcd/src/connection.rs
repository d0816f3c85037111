//! Calls etcd, one member at a time. `etcd-client` neither tries another member nor resumes a watch.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use etcd_client::{
    Client, Compare, CompareOp, ConnectOptions, DeleteOptions, Error, GetOptions, KeyValue, PutOptions, Txn,
    TxnOp, TxnOpResponse, WatchOptions,
};
use rustix::time::{ClockId, clock_gettime};
use strongroom_store::etcd::{
    EtcdClient, EtcdError, EtcdEvent, EtcdRecord, EtcdRevision, Operation, Transaction, TxnResponse, Watch,
    Watcher,
};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::tls::TlsFiles;
use crate::{EtcdAddress, version};

/// How long a call may take. After that, the next member gets the calls.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long connecting may take.
const CONNECT: Duration = Duration::from_secs(1);
/// The interval of pings, and how long an answer may take. etcd allows one ping in five seconds, and none on a connection without
/// calls and watches: it closes a connection that has more.
const PING: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(2));
/// The number of records in a page.
const PAGE: i64 = 500;
/// How long connecting waits for a leader. A member that restarts, such as with this machine, can cause an election.
const ELECTION: Duration = Duration::from_secs(10);
/// What a member says while it knows no leader.
const NO_LEADER: &str = "no leader";
/// The problem of a call that has timed out.
const TIMED_OUT: &str = "it took too long";
/// The time before the members are asked again for a leader.
const LEADER_RETRY_DELAY: Duration = Duration::from_millis(200);
/// The time before a watch is begun again.
const WATCH_RETRY_DELAY: Duration = Duration::from_millis(200);

/// What etcd says to a user whose roles don't allow a call.
const PERMISSION_DENIED: &str = "permission denied";

/// The reason why etcd can't be used.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ConnectError {
    /// etcd doesn't answer.
    #[error(
        "etcd at {address} doesn't answer: {problem}; start it, or correct the address or the certificates"
    )]
    NoAnswer {
        /// The address.
        address: String,
        /// The last error.
        problem: String,
    },
    /// The settings can't be used.
    #[error("{0}")]
    Settings(String),
}

/// A connection to all members of an etcd cluster.
pub struct Connection {
    members: Arc<Vec<Client>>,
    /// The number of the member that gets the calls.
    present: Arc<AtomicUsize>,
    /// Tells the watches about another member.
    changed: watch::Sender<usize>,
    runtime: Runtime,
}

impl Connection {
    /// Connects, and checks the version of etcd.
    ///
    /// # Errors
    ///
    /// [`ConnectError`].
    pub fn open(address: &EtcdAddress, tls: &TlsFiles) -> Result<Self, ConnectError> {
        let tls = tls.read().map_err(ConnectError::Settings)?;
        if let Some(member) = address.remote_member().filter(|_| tls.is_none()) {
            return Err(ConnectError::Settings(format!(
                "etcd at {member} would be reached without TLS: start it with TLS, and name the certificate of its CA with --store-ca"
            )));
        }

        let failed = |error: &dyn std::fmt::Display| ConnectError::Settings(format!("etcd: {error}"));
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .thread_name("etcd-client")
            .enable_all()
            .build()
            .map_err(|error| failed(&error))?;

        let scheme = if tls.is_some() { "https" } else { "http" };
        let mut options = ConnectOptions::new()
            .with_connect_timeout(CONNECT)
            .with_keep_alive(PING.0, PING.1)
            .with_keep_alive_while_idle(false)
            .with_require_leader(true);
        if let Some(tls) = tls {
            options = options.with_tls(tls);
        }
        let connect = |member: &String| {
            let endpoint = [format!("{scheme}://{member}")];
            runtime.block_on(Client::connect(endpoint, Some(options.clone()))).map_err(|error| failed(&error))
        };
        let members =
            Arc::new(address.nearest_first().into_iter().map(connect).collect::<Result<Vec<_>, _>>()?);
        let connection = Self { members, present: Arc::default(), changed: watch::Sender::new(0), runtime };

        let deadline = Instant::now() + ELECTION;
        loop {
            match connection.check_versions(address) {
                Err(ConnectError::NoAnswer { problem, .. })
                    if may_be_election(&problem) && Instant::now() < deadline =>
                {
                    std::thread::sleep(LEADER_RETRY_DELAY);
                }
                checked => return checked.map(|()| connection),
            }
        }
    }

    /// Checks the versions of the members that answer. At least one must.
    fn check_versions(&self, address: &EtcdAddress) -> Result<(), ConnectError> {
        let mut answered = false;
        let mut problem = String::new();
        for (number, member) in self.members.iter().enumerate() {
            let mut maintenance = member.maintenance_client();
            let status = self.runtime.block_on(async { timeout(CALL_TIMEOUT, maintenance.status()).await });
            let answer = match status {
                Ok(Ok(status)) => {
                    let warning = version::check(status.version()).map_err(ConnectError::Settings)?;
                    if let Some(warning) = warning.filter(|_| !answered) {
                        tracing::warn!("{warning}");
                    }
                    Ok(())
                }
                // Only recent versions keep their status from users without the role `root`.
                Ok(Err(error)) if describe(&error).contains(PERMISSION_DENIED) => Ok(()),
                Ok(Err(error)) => Err(describe(&error)),
                Err(_) => Err(TIMED_OUT.to_owned()),
            };

            match answer {
                Ok(()) if !answered => {
                    self.go_to(number);
                    answered = true;
                }
                // An election says more about etcd than a member that is unreachable.
                Err(why) if why.contains(NO_LEADER) || !may_be_election(&problem) => problem = why,
                _ => {}
            }
        }
        if answered { Ok(()) } else { Err(ConnectError::NoAnswer { address: address.to_string(), problem }) }
    }

    fn go_to(&self, member: usize) {
        self.present.store(member, Ordering::Relaxed);
        self.changed.send_replace(member);
    }

    /// Calls the present member. After an error, the next member gets the calls that follow.
    fn call<T>(&self, call: impl AsyncFnOnce(&mut Client) -> Result<T, Error>) -> Result<T, EtcdError> {
        let number = self.present.load(Ordering::Relaxed);
        let mut member = self.members[number].clone();
        let result = match self.runtime.block_on(async { timeout(CALL_TIMEOUT, call(&mut member)).await }) {
            Ok(result) => result.map_err(|error| judge(&error)),
            Err(_) => Err(EtcdError::NoAnswer(TIMED_OUT.to_owned())),
        };
        if matches!(result, Err(EtcdError::NoAnswer(_))) && self.present.load(Ordering::Relaxed) == number {
            self.go_to((number + 1) % self.members.len());
        }
        result
    }
}

impl EtcdClient for Connection {
    fn transact(&self, transaction: &Transaction) -> Result<TxnResponse, EtcdError> {
        let is_read_only = transaction
            .then
            .iter()
            .chain(&transaction.otherwise)
            .all(|operation| matches!(operation, Operation::Get(_) | Operation::GetAll(_)));
        // A read can be repeated at once.
        let attempts = if is_read_only { self.members.len() } else { 1 };
        let mut result = Err(EtcdError::NoAnswer("no member was contacted".to_owned()));
        for _ in 0..attempts {
            let request = request(transaction);
            result = self.call(async |member| member.txn(request).await);
            if !matches!(result, Err(EtcdError::NoAnswer(_))) {
                break;
            }
        }
        let mut response = result?;
        let header =
            response.take_header().ok_or_else(|| EtcdError::NoAnswer("it has no header".to_owned()))?;
        let mut records = Vec::new();
        for response in response.op_responses() {
            if let TxnOpResponse::Get(mut found) = response {
                records.extend(found.take_kvs().into_iter().map(record));
            }
        }
        Ok(TxnResponse {
            succeeded: response.succeeded(),
            cluster: header.cluster_id(),
            revision: header.revision(),
            records,
        })
    }

    fn page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        at: EtcdRevision,
    ) -> Result<Vec<EtcdRecord>, EtcdError> {
        let from = after.map_or_else(|| prefix.to_vec(), |after| [after, &[0]].concat());
        let options = GetOptions::new().with_range(end_of(prefix)).with_limit(PAGE).with_revision(at);
        let mut last = EtcdError::NoAnswer("no member was contacted".to_owned());
        for _ in 0..=self.members.len() {
            let (from, options) = (from.clone(), options.clone());
            let found = self.call(async |member| {
                // Records have no limit together, and a page can be larger than the client's default.
                member.kv_client().max_decoding_message_size(usize::MAX).get(from, Some(options)).await
            });
            match found {
                Ok(mut found) => return Ok(found.take_kvs().into_iter().map(record).collect()),
                Err(EtcdError::NoAnswer(problem)) => last = EtcdError::NoAnswer(problem),
                Err(error) => return Err(error),
            }
        }
        Err(last)
    }

    fn watch(&self, prefix: &[u8], from: EtcdRevision, watcher: Arc<dyn Watcher>) -> Watch {
        let (members, changed) = (Arc::clone(&self.members), self.changed.subscribe());
        let task = self.runtime.spawn(report(members, changed, prefix.to_vec(), from, watcher));
        Box::new(AbortOnDrop(task))
    }

    fn now(&self) -> Duration {
        // It also counts while the machine sleeps, unlike `Instant`.
        let now = clock_gettime(ClockId::Boottime);
        Duration::new(now.tv_sec.cast_unsigned(), u32::try_from(now.tv_nsec).unwrap_or(0))
    }

    fn clock(&self) -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
    }
}

struct AbortOnDrop(tokio::task::JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Reports changes. Begins again where it was after an error, and when another member gets the calls.
async fn report(
    members: Arc<Vec<Client>>,
    mut changed: watch::Receiver<usize>,
    prefix: Vec<u8>,
    mut from: EtcdRevision,
    watcher: Arc<dyn Watcher>,
) {
    loop {
        let member = *changed.borrow_and_update();
        let watching = watch_member(&members[member], &prefix, &mut from, &*watcher);
        tokio::select! {
            watched = watching => match watched {
                Ok(()) => return watcher.lost(),
                Err(error) => {
                    tracing::debug!("etcd: {error}");
                    tokio::time::sleep(WATCH_RETRY_DELAY).await;
                }
            },
            // The connection has ended if this fails, and so does the watch.
            told = changed.changed() => if told.is_err() { return },
        }
    }
}

/// Watches one member. Returns when etcd has deleted changes that weren't reported.
async fn watch_member(
    member: &Client,
    prefix: &[u8],
    from: &mut EtcdRevision,
    watcher: &dyn Watcher,
) -> Result<(), Error> {
    let options = WatchOptions::new().with_range(end_of(prefix)).with_start_revision(*from).with_fragment();
    let mut client = member.watch_client().max_decoding_message_size(usize::MAX);
    let mut stream = client.watch(prefix, Some(options)).await?;
    while let Some(response) = stream.message().await? {
        if response.compact_revision() > 0 {
            return Ok(());
        }
        if response.canceled() {
            return Err(Error::WatchError(response.cancel_reason().to_owned()));
        }
        let events: Vec<_> = response.events().iter().filter_map(event).collect();
        if let Some(last) = events.last() {
            // Fragments of one revision can follow, so it's begun with that again. Repeated events do no harm.
            *from = last.changed;
            watcher.changed(events);
        }
    }
    Err(Error::WatchError("it ended".to_owned()))
}

fn event(event: &etcd_client::Event) -> Option<EtcdEvent> {
    let found = event.kv()?;
    let value = (event.event_type() == etcd_client::EventType::Put).then(|| found.value().to_vec());
    Some(EtcdEvent { key: found.key().to_vec(), value, changed: found.mod_revision() })
}

fn record(found: KeyValue) -> EtcdRecord {
    let changed = found.mod_revision();
    let (key, value) = found.into_key_value();
    EtcdRecord { key, value, changed }
}

fn request(transaction: &Transaction) -> Txn {
    let unchanged = |(key, changed): &(Vec<u8>, EtcdRevision)| {
        Compare::mod_revision(key.clone(), CompareOp::Equal, *changed)
    };
    let not_before = |(key, earliest): &(Vec<u8>, EtcdRevision)| {
        Compare::mod_revision(key.clone(), CompareOp::Greater, earliest - 1)
    };
    let conditions =
        transaction.when.iter().map(unchanged).chain(transaction.not_before.iter().map(not_before));

    let all = |prefix: &[u8]| end_of(prefix);
    let operation = |operation: &Operation| match operation {
        Operation::Put(key, value) => TxnOp::put(key.clone(), value.clone(), None::<PutOptions>),
        Operation::Delete(key) => TxnOp::delete(key.clone(), None),
        Operation::DeleteAll(prefix) => {
            TxnOp::delete(prefix.clone(), Some(DeleteOptions::new().with_range(all(prefix))))
        }
        Operation::Get(key) => TxnOp::get(key.clone(), None),
        Operation::GetAll(prefix) => {
            TxnOp::get(prefix.clone(), Some(GetOptions::new().with_range(all(prefix))))
        }
    };
    Txn::new()
        .when(conditions.collect::<Vec<_>>())
        .and_then(transaction.then.iter().map(operation).collect::<Vec<_>>())
        .or_else(transaction.otherwise.iter().map(operation).collect::<Vec<_>>())
}

/// Returns the first key after all that begin with a prefix.
fn end_of(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    // To etcd, this is the end of all keys.
    vec![0]
}

/// Returns whether a leader election can explain the problem of a call.
///
/// A member that has just started accepts connections, but doesn't respond until a leader is elected.
fn may_be_election(problem: &str) -> bool {
    problem.contains(NO_LEADER) || problem == TIMED_OUT
}

/// Decides what an error says about the call.
fn judge(error: &Error) -> EtcdError {
    let what = describe(error);
    if what.contains("database space exceeded") {
        return EtcdError::Full;
    }
    if what.contains("has been compacted") {
        return EtcdError::Compacted;
    }
    if what.contains(PERMISSION_DENIED) {
        return EtcdError::Refused(format!(
            "{what}: give the user of this daemon's certificate read and write access to its keys"
        ));
    }
    let refusals = [
        "too many operations",
        "request is too large",
        "duplicate key",
        "user name is empty",
        "invalid auth token",
    ];
    if refusals.iter().any(|refusal| what.contains(refusal)) {
        return EtcdError::Refused(what);
    }
    EtcdError::NoAnswer(what)
}

/// Returns the message of an error without its technical wrapping.
fn describe(error: &Error) -> String {
    match error {
        Error::GRpcStatus(status) => {
            // What the transport says is more precise than "transport error".
            let mut cause = std::error::Error::source(status);
            let mut message = status.message().to_owned();
            while let Some(error) = cause {
                message = error.to_string();
                cause = error.source();
            }
            message
        }
        error => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::end_of;

    #[test]
    fn the_end_of_a_prefix_is_behind_all_its_keys() {
        assert_eq!(end_of(b"a/"), b"a0");
        assert_eq!(end_of(&[1, 255, 255]), [2]);
        assert_eq!(end_of(&[255]), [0]);
    }
}
