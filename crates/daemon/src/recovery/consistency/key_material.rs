//! Compares the records of the AWS APIs with their clusters. They can differ after a restore of only one.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_aws::{HostedService, KeyMaterial};
use strongroom_daemon_control::{Part, Severity, Trouble};
use strongroom_daemon_home::AwsApi;
use strongroom_model::{AttributeType, ObjectClass, Value};

use crate::manager::ClusterManager;
use crate::manager::unserved::restore_command;

/// How long a result is reused, for each key: a minute with 100,000.
const REUSE_PER_KEY: Duration = Duration::from_micros(600);
/// The most keys that a trouble names.
const MAX_NAMED: usize = 10;
/// More bytes than a service's labels have.
const MAX_LABEL: usize = 256;

/// The troubles of the last comparison, and until when they're reused.
#[derive(Default)]
pub(super) struct Comparison(Mutex<Option<(Vec<Trouble>, Instant)>>);

impl Comparison {
    pub(super) fn troubles(&self, manager: &ClusterManager) -> Vec<Trouble> {
        let mut last = self.0.lock();
        if let Some((troubles, _)) = last.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return troubles.clone();
        }
        let mut troubles = Vec::new();
        let mut keys = 0;
        for api in manager.hosted_services() {
            let needed = api.key_material();
            keys += needed.len();
            troubles.extend(without_material(manager, &*api, needed));
            troubles.extend(without_records(manager, &*api));
        }
        *last = Some((troubles.clone(), Instant::now() + REUSE_PER_KEY.mul_f64(keys as f64)));
        troubles
    }
}

fn without_material(
    manager: &ClusterManager,
    api: &dyn HostedService,
    needed: Vec<KeyMaterial>,
) -> Vec<Trouble> {
    let mut clusters = HashMap::new();
    let is_missing = |key: &KeyMaterial| {
        let present = clusters.entry(key.cluster.clone()).or_insert_with(|| keys_in(manager, &key.cluster));
        present.as_ref().is_some_and(|present| !present.contains(&(key.label.clone(), key.id.clone())))
    };
    let missing: HashSet<_> = needed.into_iter().filter(is_missing).collect();
    if missing.is_empty() {
        return Vec::new();
    }
    let mut by_cluster = BTreeMap::<_, BTreeSet<_>>::new();
    // The service may have deleted some meanwhile, which begins with their records.
    for key in api.key_material().into_iter().filter(|key| missing.contains(key)) {
        by_cluster.entry(key.cluster).or_default().insert(key.arn);
    }
    let trouble = |(cluster, arns): (String, BTreeSet<String>)| {
        let keys = if arns.len() == 1 { "key" } else { "keys" };
        let text = format!("The cluster {cluster} lacks the key material of {} {keys}", arns.len());
        let named = Vec::from_iter(arns.iter().take(MAX_NAMED).map(String::as_str)).join(", ");
        let more = if arns.len() > MAX_NAMED { " and more" } else { "" };
        let remedy = remedy(manager, &cluster);
        let cause = format!(
            "That affects {named}{more}. {remedy}. If no backup has it, delete what is affected through the API"
        );
        Trouble::of_daemon(Severity::Bad, text, cause)
    };
    by_cluster.into_iter().map(trouble).collect()
}

fn remedy(manager: &ClusterManager, cluster: &str) -> String {
    if manager.served(cluster).is_some() {
        return format!(
            "To go on from another backup of the cluster, stop the daemon, move {} and its .witness file away, and \
             restore that backup with --name {cluster}; that loses the keys that only the present cluster has",
            manager.home().cluster(cluster).display()
        );
    }
    if manager.api_clusters().is_some_and(|known| known.get(cluster) == Some(&false)) {
        return "It has no HSMs: call CreateHsm, or move the key store to a cluster from its backup"
            .to_owned();
    }
    format!("{} brings it back", restore_command(&Part::Cluster(cluster.to_owned()), manager.backups()))
}

fn without_records(manager: &ClusterManager, service: &dyn HostedService) -> Option<Trouble> {
    let cluster = service.unused_cluster()?;
    let part = Part::Api(AwsApi::of_cluster(cluster)?);
    (manager.status_of(cluster)?.objects > 0).then(|| {
        let text = format!("The API {} has no records of the keys in the cluster {cluster}", service.api().name);
        let restore = restore_command(&part, manager.backups());
        let remedy = format!("They stay there, but nobody can use them. {restore} brings back the records, if that backup has any");
        Trouble::of_daemon(Severity::Warning, text, remedy)
    })
}

/// Returns the labels of a cluster's secret and private keys, each with its id and with none. Returns `None`
/// for an unserved cluster, which has its own trouble.
fn keys_in(manager: &ClusterManager, cluster: &str) -> Option<HashSet<(String, String)>> {
    let Some(service) = manager.served(cluster) else {
        return manager.unserved().iter().all(|other| other.name != cluster).then(HashSet::new);
    };
    // Commits wait while the state is being read.
    let objects: Vec<_> = service
        .cluster()
        .read(|state| state.objects_after(None).map(|(_, object)| Arc::clone(object)).collect());
    let mut keys = HashSet::new();
    for key in
        objects.iter().filter(|key| matches!(key.kind().0, ObjectClass::SecretKey | ObjectClass::PrivateKey))
    {
        let label = key.label(MAX_LABEL).into_owned();
        if let Some((_, Value::Bytes(id))) =
            key.shown_attributes().find(|(name, _)| *name == AttributeType::ID)
        {
            keys.insert((label.clone(), String::from_utf8_lossy(id).into_owned()));
        }
        keys.insert((label, String::new()));
    }
    Some(keys)
}
