//! The reasons for rejecting a restore while it's being planned.

use std::path::PathBuf;

/// Why a restore can't start. Nothing has been changed when one of these errors occurs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestorePlanError {
    /// The user has asked for a single cluster, and a working cluster has its name. Either `--replace` is
    /// missing, or the cluster belongs to KMS or Private CA and there is nothing to restore.
    #[error("a cluster with this name already exists")]
    Exists,
    /// The cluster that would be replaced is shared through etcd. Holds the cluster's name.
    #[error("cluster {0} is in etcd, where other machines use it: restore the backup under another --name")]
    InEtcd(String),
    /// The working cluster that would be replaced isn't empty. `objects` is its number of objects.
    #[error(
        "cluster {name} has objects ({objects}), and --replace replaces only an empty cluster: choose \
         another --name"
    )]
    HasObjects { name: String, objects: u64 },
    /// The backup lacks the requested part. Holds a description of that part.
    #[error("the backup doesn't contain {0}: `strongroom backup verify` shows what it contains")]
    NotInImage(String),
    /// The backup has no cluster `name`, and the user must say which of `choices` to restore under that name.
    #[error(
        "the backup has no cluster {name}: select the cluster to copy with {}. Nothing was changed",
        choices.iter().map(|choice| format!("--cluster {choice}")).collect::<Vec<_>>().join(" or ")
    )]
    NoSource { name: String, choices: Vec<String> },
    /// The backup's cluster has the name of an unavailable cluster, but is a different cluster. `here` and
    /// `in_backup` are their serial numbers.
    #[error(
        "the cluster in the backup isn't the same cluster as the existing cluster {name}: its serial number \
         is {in_backup}, not {here}. Use the backup that `strongroom status` recommends, or add --replace \
         to replace the existing cluster anyway. Nothing was changed"
    )]
    Namesake { name: String, here: String, in_backup: String },
    #[error(
        "this backup is from before Strongroom 0.3, and doesn't record its cluster's name: add --name NAME"
    )]
    NoName,
    /// The data to be replaced is unavailable, but can probably be recovered without a restore, and
    /// `--replace` is missing. Holds the advice on how to recover it.
    #[error("{0}. A restore would lose the latest changes: to restore anyway, add --replace")]
    Intact(String),
    /// The restore would overwrite data, or replace the root keys that the data needs. Holds a description of
    /// that data, or the ID of a backup.
    #[error(
        "this data directory has {0}, which isn't from the backup, and a restore never overwrites data: restore into a \
         new directory with --home, or restore one cluster with --name. Nothing was changed"
    )]
    OtherData(String),
    /// An empty cluster has the name of one of the backup's clusters, or uses root keys that the restore
    /// replaces, and `--replace` is missing. Holds the empty cluster's name.
    #[error(
        "cluster {0} already exists. It has no objects, so you can add --replace to replace it with the \
         backup"
    )]
    NeedsReplace(String),
    #[error(
        "this data directory uses etcd, and its root keys differ from the backup's: restore into a new \
         directory with --home, then run `strongroom store move`. Nothing was changed"
    )]
    OtherKeysInEtcd,
    /// The restore needs other root keys, but the daemon's keys come from an external source. Holds the whole
    /// message.
    #[error("{0}")]
    FixedKeys(String),
    /// A restored cluster would have an invalid name, label or list of nodes. Holds the whole message.
    #[error("{0}")]
    InvalidOptions(String),
    /// The data directory's disk has too little free space. `needed` and `free` are in bytes.
    #[error(
        "the restore needs {} MiB in {}, but only {} MiB are free: free some space, and run the command \
         again. Nothing was changed", needed >> 20, home.display(), free >> 20
    )]
    NoSpace { home: PathBuf, needed: u64, free: u64 },
}
