//! Compares the records of the AWS APIs with the keys in their clusters. The two can differ after only one of
//! them was restored.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_aws::{HostedService, KeyMaterial, MaterialVersion};
use strongroom_daemon_control::{Part, Problem, Severity};
use strongroom_daemon_home::AwsApi;
use strongroom_model::{AttributeType, ObjectClass, Value};

use crate::manager::ClusterManager;
use crate::manager::apis::ClusterRecord;
use crate::manager::unavailable::restore_command;

/// How long a result is cached per compared key, so that a slow comparison runs rarely. With 100,000 keys,
/// the total is one minute.
const CACHE_TIME_PER_KEY: Duration = Duration::from_micros(600);
/// The maximum number of keys that a problem names.
const MAX_NAMED: usize = 10;
/// How many bytes of a label are read. The labels that the AWS services assign are shorter.
const MAX_LABEL_LEN: usize = 256;

/// Compares records and keys, and caches the result, because the comparison reads all keys.
#[derive(Default)]
pub(super) struct Comparison {
    /// The problems from the last comparison, and when they expire.
    cache: Mutex<Option<(Vec<Problem>, Instant)>>,
}

/// Which versions of its material a key has lost. Each rotation of a KMS key adds a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    All,
    Imported,
    Current,
    NonCurrent,
}

impl Loss {
    /// Classifies the `lost` versions of a key that should have `version_count` versions. Returns `None` if
    /// there is nothing to report.
    fn classify(lost: &[&KeyMaterial], version_count: usize) -> Option<Self> {
        if lost.first()?.is_imported {
            return Some(Self::Imported);
        }
        if lost.len() == version_count {
            return Some(Self::All);
        }
        if lost.iter().any(|material| material.version == MaterialVersion::Current) {
            return Some(Self::Current);
        }

        // Don't report versions that predate an on-demand rotation (`RotatedOnDemand`). KMS can't delete a
        // single version, so that rotation is the only way for a key's owner to accept the loss.
        if lost.iter().any(|material| material.version == MaterialVersion::NonCurrent) {
            return Some(Self::NonCurrent);
        }
        None
    }
}

impl Comparison {
    /// Reports keys whose material is missing, and material that no record refers to.
    pub(super) fn problems(&self, manager: &ClusterManager) -> Vec<Problem> {
        let mut cache = self.cache.lock();
        if let Some((problems, expiry)) = &*cache
            && Instant::now() < *expiry
        {
            return problems.clone();
        }

        let mut problems = Vec::new();
        let mut key_count = 0;
        for api in manager.hosted_services() {
            let needed = api.key_material();
            key_count += needed.len();
            problems.extend(find_missing_material(manager, &*api, needed));
            problems.extend(find_missing_records(manager, &*api));
        }

        *cache = Some((problems.clone(), Instant::now() + CACHE_TIME_PER_KEY.mul_f64(key_count as f64)));
        problems
    }
}

/// Returns a problem for each cluster and kind of loss among the `needed` key material.
fn find_missing_material(
    manager: &ClusterManager,
    api: &dyn HostedService,
    needed: Vec<KeyMaterial>,
) -> Vec<Problem> {
    let mut keys_by_cluster = HashMap::new();
    let mut missing = HashSet::new();
    for material in needed {
        let cluster = &material.cluster;
        let existing = keys_by_cluster.entry(cluster.clone()).or_insert_with(|| keys_in(manager, cluster));
        if let Some(existing) = existing
            && !existing.contains(&(material.label.clone(), material.id.clone()))
        {
            missing.insert(material);
        }
    }
    if missing.is_empty() {
        return Vec::new();
    }

    // Read the records again, so that a key which the service has just deleted isn't reported. The service
    // deletes a key's record before its material, so such a key no longer has a record.
    let mut by_key = BTreeMap::<_, Vec<_>>::new();
    for material in api.key_material() {
        by_key.entry((material.cluster.clone(), material.arn.clone())).or_default().push(material);
    }

    let mut by_loss = BTreeMap::<_, Vec<_>>::new();
    for ((cluster, arn), materials) in by_key {
        let lost: Vec<_> = materials.iter().filter(|material| missing.contains(material)).collect();
        if let Some(loss) = Loss::classify(&lost, materials.len()) {
            by_loss.entry((cluster, loss)).or_default().push(arn);
        }
    }
    by_loss.into_iter().map(|((cluster, loss), arns)| describe(manager, &cluster, loss, &arns)).collect()
}

fn describe(manager: &ClusterManager, cluster: &str, loss: Loss, arns: &[String]) -> Problem {
    let (severity, what, last_resort) = match loss {
        Loss::All => (
            Severity::Bad,
            "the key material",
            "the keys can never decrypt or sign again: delete them through the API to clear this problem",
        ),
        Loss::Imported => (
            Severity::Bad,
            "imported key material",
            "keep the keys: call DeleteImportedKeyMaterial for that material, and import it again",
        ),
        Loss::Current => (
            Severity::Bad,
            "the newest key material",
            "keep the keys, because they still decrypt data that was encrypted with earlier material. Call \
             RotateKeyOnDemand to make them encrypt again",
        ),
        Loss::NonCurrent => (
            Severity::Warning,
            "earlier key material",
            "keep the keys, because they still encrypt, and still decrypt data that was encrypted with \
             their other material. Call RotateKeyOnDemand to clear this warning",
        ),
    };

    let keys = if arns.len() == 1 { "key" } else { "keys" };
    let text = format!("The cluster {cluster} is missing {what} of {} {keys}", arns.len());
    let named = arns[..arns.len().min(MAX_NAMED)].join(", ");
    let more = if arns.len() > MAX_NAMED { " and more" } else { "" };
    let hint = hint(manager, cluster);
    let cause =
        format!("This affects {named}{more}. {hint}. If no backup contains the material, {last_resort}");
    Problem::of_daemon(severity, text, cause)
}

/// Explains how to get the key material of a cluster back from a backup.
fn hint(manager: &ClusterManager, cluster: &str) -> String {
    if manager.served(cluster).is_some() {
        return format!(
            "To continue from another backup of the cluster, stop the daemon, move {} and its .witness file \
             away, and restore that backup with --name {cluster}. Keys that exist only in the current \
             cluster are then lost",
            manager.home().cluster(cluster).display()
        );
    }
    if manager.api_clusters().is_some_and(|known| known.get(cluster) == Some(&ClusterRecord::WithoutHsms)) {
        return "The cluster has no HSMs: call CreateHsm, or move the key store to a cluster that was created \
             from this cluster's backup"
            .to_owned();
    }
    format!("{} restores the cluster", restore_command(&Part::Cluster(cluster.to_owned()), manager.backups()))
}

/// Warns if a service's cluster has keys, although no record of the service refers to that cluster.
fn find_missing_records(manager: &ClusterManager, service: &dyn HostedService) -> Option<Problem> {
    let cluster = service.unused_cluster()?;
    let part = Part::Api(AwsApi::of_cluster(cluster)?);
    if manager.status_of(cluster)?.objects == 0 {
        return None;
    }

    let text = format!("The API {} has no records of the keys in the cluster {cluster}", service.api().name);
    let restore = restore_command(&part, manager.backups());
    let hint = format!(
        "The keys are still in the cluster, but nobody can use them. {restore} restores the records, if \
         that backup contains any"
    );
    Some(Problem::of_daemon(Severity::Warning, text, hint))
}

/// Returns the label and the ID of each secret and private key in a cluster. Each key is also listed with an
/// empty ID, for records that name only a label.
///
/// Returns `None` for an unavailable cluster, which is reported separately.
fn keys_in(manager: &ClusterManager, cluster: &str) -> Option<HashSet<(String, String)>> {
    let Some(service) = manager.served(cluster) else {
        let is_unavailable = manager.unavailable_clusters().iter().any(|other| other.name == cluster);
        return if is_unavailable { None } else { Some(HashSet::new()) };
    };

    // Only copy the `Arc`s under the lock, because commits wait while the state is being read.
    let objects: Vec<_> = service
        .cluster()
        .read(|state| state.objects_after(None).map(|(_, object)| Arc::clone(object)).collect());

    let mut keys = HashSet::new();
    for key in &objects {
        let (class, ..) = key.kind();
        if !matches!(class, ObjectClass::SecretKey | ObjectClass::PrivateKey) {
            continue;
        }

        let label = key.label(MAX_LABEL_LEN).into_owned();
        if let Some((_, Value::Bytes(id))) =
            key.shown_attributes().find(|(name, _)| *name == AttributeType::ID)
        {
            keys.insert((label.clone(), String::from_utf8_lossy(id).into_owned()));
        }
        keys.insert((label, String::new()));
    }
    Some(keys)
}

#[cfg(test)]
mod tests {
    use MaterialVersion::{Current, NonCurrent, RotatedOnDemand};

    use super::*;

    #[test]
    fn only_a_key_without_any_material_is_lost_for_good() {
        for (version, is_imported, total, expected) in [
            (Current, false, 1, Some(Loss::All)),
            (Current, true, 1, Some(Loss::Imported)),
            (Current, false, 2, Some(Loss::Current)),
            (NonCurrent, false, 2, Some(Loss::NonCurrent)),
            (RotatedOnDemand, false, 2, None),
        ] {
            let [arn, cluster, label, id] = Default::default();
            let lost = KeyMaterial { arn, cluster, label, id, version, is_imported };
            assert_eq!(Loss::classify(&[&lost], total), expected);
        }
    }
}
