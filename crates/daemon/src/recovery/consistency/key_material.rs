//! Compares the records of the AWS APIs with their clusters. They can differ after a restore of only one.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_aws::{HostedService, KeyMaterial, MaterialVersion};
use strongroom_daemon_control::{Part, Severity, Trouble};
use strongroom_daemon_home::AwsApi;
use strongroom_model::{AttributeType, ObjectClass, Value};

use crate::manager::ClusterManager;
use crate::manager::unavailable::restore_command;

/// How long a result is reused, for each key: a minute with 100,000.
const REUSE_PER_KEY: Duration = Duration::from_micros(600);
/// The most keys that a trouble names.
const MAX_NAMED: usize = 10;
/// More bytes than a service's labels have.
const MAX_LABEL: usize = 256;

/// The troubles of the last comparison, and until when they're reused.
#[derive(Default)]
pub(super) struct Comparison(Mutex<Option<(Vec<Trouble>, Instant)>>);

/// Which material a key has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    All,
    Imported,
    Current,
    NonCurrent,
}

impl Loss {
    /// Judges a key that should have `total` versions of material.
    fn of(lost: &[&KeyMaterial], total: usize) -> Option<Self> {
        if lost.first()?.is_imported {
            return Some(Self::Imported);
        }
        if lost.len() == total {
            return Some(Self::All);
        }
        if lost.iter().any(|material| material.version == MaterialVersion::Current) {
            return Some(Self::Current);
        }

        // KMS can't delete one version, so a rotation on demand is how an owner accepts its loss.
        lost.iter()
            .any(|material| material.version == MaterialVersion::NonCurrent)
            .then_some(Self::NonCurrent)
    }
}

impl Comparison {
    pub(super) fn problems(&self, manager: &ClusterManager) -> Vec<Trouble> {
        let mut last = self.0.lock();
        if let Some((problems, _)) = last.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return problems.clone();
        }
        let mut problems = Vec::new();
        let mut keys = 0;
        for api in manager.hosted_services() {
            let needed = api.key_material();
            keys += needed.len();
            problems.extend(without_material(manager, &*api, needed));
            problems.extend(without_records(manager, &*api));
        }
        *last = Some((problems.clone(), Instant::now() + REUSE_PER_KEY.mul_f64(keys as f64)));
        problems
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

    // The service may have deleted some meanwhile, which begins with their records.
    let mut by_key = BTreeMap::<_, Vec<_>>::new();
    for material in api.key_material() {
        by_key.entry((material.cluster.clone(), material.arn.clone())).or_default().push(material);
    }

    let mut by_loss = BTreeMap::<_, Vec<_>>::new();
    for ((cluster, arn), materials) in by_key {
        let lost: Vec<_> = materials.iter().filter(|material| missing.contains(material)).collect();
        if let Some(loss) = Loss::of(&lost, materials.len()) {
            by_loss.entry((cluster, loss)).or_default().push(arn);
        }
    }
    by_loss.into_iter().map(|((cluster, loss), arns)| describe(manager, &cluster, loss, &arns)).collect()
}

fn describe(manager: &ClusterManager, cluster: &str, loss: Loss, arns: &[String]) -> Trouble {
    let (severity, what, last_resort) = match loss {
        Loss::All => (
            Severity::Bad,
            "the key material",
            "they can never decrypt or sign again, and deleting them through the API ends this trouble",
        ),
        Loss::Imported => (
            Severity::Bad,
            "imported key material",
            "keep the keys: call DeleteImportedKeyMaterial for that material, and import it again",
        ),
        Loss::Current => (
            Severity::Bad,
            "the newest key material",
            "keep the keys, which still decrypt what earlier material has encrypted. RotateKeyOnDemand makes them \
             encrypt again",
        ),
        Loss::NonCurrent => (
            Severity::Warning,
            "earlier key material",
            "keep the keys, which still encrypt, and decrypt what other material has encrypted. RotateKeyOnDemand \
             ends this warning",
        ),
    };

    let keys = if arns.len() == 1 { "key" } else { "keys" };
    let text = format!("The cluster {cluster} lacks {what} of {} {keys}", arns.len());
    let named = arns[..arns.len().min(MAX_NAMED)].join(", ");
    let more = if arns.len() > MAX_NAMED { " and more" } else { "" };
    let hint = hint(manager, cluster);
    let cause = format!("That affects {named}{more}. {hint}. If no backup has the material, {last_resort}");
    Trouble::of_daemon(severity, text, cause)
}

fn hint(manager: &ClusterManager, cluster: &str) -> String {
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
        let hint = format!("They stay there, but nobody can use them. {restore} brings back the records, if that backup has any");
        Trouble::of_daemon(Severity::Warning, text, hint)
    })
}

/// Returns the labels of a cluster's secret and private keys, each with its id and with none. Returns `None`
/// for an unserved cluster, which has its own trouble.
fn keys_in(manager: &ClusterManager, cluster: &str) -> Option<HashSet<(String, String)>> {
    let Some(service) = manager.served(cluster) else {
        return manager.unavailable_clusters().iter().all(|other| other.name != cluster).then(HashSet::new);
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
            assert_eq!(Loss::of(&[&lost], total), expected);
        }
    }
}
