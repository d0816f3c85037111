//! The reasons for rejecting a restore while it's being planned.

use std::path::PathBuf;

/// Why a restore can't start. Nothing has been changed when one of these errors occurs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestorePlanError {
    #[error("a cluster with this name already exists")]
    Exists,
    #[error("cluster {0} is in etcd, where other machines use it: restore the backup under another --name")]
    InEtcd(String),
    #[error(
        "cluster {name} has objects ({objects}), and --replace replaces only a cluster without any: choose another --name"
    )]
    HasObjects { name: String, objects: u64 },
    #[error("the backup doesn't contain {0}: `strongroom backup verify` shows what it contains")]
    NotInImage(String),
    #[error(
        "the backup has no cluster {name}: name the one to copy with {}. Nothing was changed",
        choices.iter().map(|choice| format!("--cluster {choice}")).collect::<Vec<_>>().join(" or ")
    )]
    NoSource { name: String, choices: Vec<String> },
    /// The backup's cluster has the name of an unavailable cluster, but not its serial number.
    #[error(
        "the backup has another cluster than the one here that is named {name}: its serial number is {in_backup}, not \
         {here}. Use the backup that `strongroom status` names, or add --replace to put the other cluster in its place. \
         Nothing was changed"
    )]
    Namesake { name: String, here: String, in_backup: String },
    #[error(
        "this backup is from before Strongroom 0.3, and doesn't have its cluster's name: add --name NAME"
    )]
    NoName,
    /// The data to be replaced is unavailable, but probably intact. The string explains how to recover it.
    #[error("{0}. A restore would lose its latest changes: if you want that, add --replace")]
    Intact(String),
    #[error(
        "this home directory has {0}, which isn't from the backup, and a restore never overwrites data: restore into a \
         new directory with --home, or restore one cluster with --name. Nothing was changed"
    )]
    OtherData(String),
    #[error(
        "cluster {0} already exists. It has no objects, so you can add --replace to put the backup in its place"
    )]
    NeedsReplace(String),
    #[error(
        "this home directory uses etcd with other root keys than the backup: restore into a new directory with --home, \
         then run `strongroom store move`. Nothing was changed"
    )]
    OtherKeysInEtcd,
    /// The restore needs other root keys, but the daemon's keys come from an external source.
    #[error("{0}")]
    FixedKeys(String),
    #[error("{0}")]
    InvalidOptions(String),
    #[error(
        "the restore needs {} MiB in {}, and {} MiB are free: free some space, and run the command again. Nothing was \
         changed", needed >> 20, home.display(), free >> 20
    )]
    NoSpace { home: PathBuf, needed: u64, free: u64 },
}
