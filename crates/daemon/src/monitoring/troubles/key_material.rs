//! Compares the records of the AWS APIs with their clusters. They can differ after a restore of only one.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_aws::{HostedService, KeyMaterial};
use strongroom_daemon_control::{About, Severity, Trouble};
use strongroom_model::{AttributeType, ObjectClass, Value};

use super::counted;
use crate::manager::ClusterManager;

/// How long a result is reused, for each key: a minute with 100,000. The console asks each second.
const REUSE_PER_KEY: Duration = Duration::from_micros(600);
/// The most keys that a trouble names.
const MAX_NAMED: usize = 10;
/// More bytes than a service's labels have.
const MAX_LABEL: usize = 256;

/// The troubles of the last comparison, and until when they're reused.
#[derive(Default)]
pub(in crate::monitoring) struct Comparison(Mutex<Option<(Vec<Trouble>, Instant)>>);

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
        let text =
            format!("The cluster {cluster} lacks the key material of {}", counted(arns.len() as u64, "key"));
        let named = Vec::from_iter(arns.iter().take(MAX_NAMED).map(String::as_str)).join(", ");
        let more = if arns.len() > MAX_NAMED { " and more" } else { "" };
        Trouble::new(Severity::Bad, text, About::Daemon).because(format!(
            "That affects {named}{more}. Restore a backup that has it: see `strongroom backup list`. If none has, \
             delete what is affected through the API"
        ))
    };
    by_cluster.into_iter().map(trouble).collect()
}

fn without_records(manager: &ClusterManager, api: &dyn HostedService) -> Option<Trouble> {
    let cluster = api.unused_cluster()?;
    (manager.status_of(cluster)?.objects > 0).then(|| {
        let text = format!("The API {} has no records of the keys in the cluster {cluster}", api.api().name);
        Trouble::new(Severity::Warning, text, About::Daemon).because(
            "They stay there, but nobody can use them. Restore a backup with the records: see `strongroom backup list`",
        )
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
