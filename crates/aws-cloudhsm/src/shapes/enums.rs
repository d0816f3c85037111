//! The enumerations of the API's model, with their strings on the wire.

strongroom_aws::choices! {
    /// The state of a cluster.
    ClusterState {
        /// The cluster is being created.
        CreateInProgress = "CREATE_IN_PROGRESS",
        /// The cluster needs its first HSM, and then the customer's certificates.
        Uninitialized = "UNINITIALIZED",
        /// The cluster is installing the customer's certificates.
        InitializeInProgress = "INITIALIZE_IN_PROGRESS",
        /// The cluster has its certificates, and needs a password for its first officer (administrator).
        Initialized = "INITIALIZED",
        /// The cluster is ready for use.
        Active = "ACTIVE",
        /// The cluster's HSMs are being updated.
        UpdateInProgress = "UPDATE_IN_PROGRESS",
        /// The cluster is changing its HSM type.
        ModifyInProgress = "MODIFY_IN_PROGRESS",
        /// The cluster is returning to its previous HSM type.
        RollbackInProgress = "ROLLBACK_IN_PROGRESS",
        /// The cluster is being deleted.
        DeleteInProgress = "DELETE_IN_PROGRESS",
        /// The cluster has been deleted.
        Deleted = "DELETED",
        /// At least one of the cluster's HSMs is degraded.
        Degraded = "DEGRADED",
        /// AWS doesn't document when a cluster has this state, so Strongroom never assigns it. The variant
        /// exists because filters can contain it.
        PendingRollback = "PENDING_ROLLBACK",
    }
    /// The state of an HSM.
    HsmState {
        /// The HSM is being created.
        CreateInProgress = "CREATE_IN_PROGRESS",
        /// The HSM is ready for use.
        Active = "ACTIVE",
        /// The node that emulates the HSM is stopped, disconnected, or not up to date.
        Degraded = "DEGRADED",
        /// The HSM is being deleted.
        DeleteInProgress = "DELETE_IN_PROGRESS",
        /// The HSM has been deleted.
        Deleted = "DELETED",
    }
    /// The state of a backup.
    BackupState {
        /// The backup is being created.
        CreateInProgress = "CREATE_IN_PROGRESS",
        /// The backup can be restored, copied and shared.
        Ready = "READY",
        /// The backup has been deleted permanently.
        Deleted = "DELETED",
        /// The backup will be deleted within seven days, unless RestoreBackup cancels the deletion.
        PendingDeletion = "PENDING_DELETION",
    }
    /// The mode of a cluster, which determines the allowed algorithms.
    ClusterMode {
        /// Only the algorithms that FIPS 140 approves are available.
        Fips = "FIPS",
        /// All of CloudHSM's algorithms are available.
        NonFips = "NON_FIPS",
    }
    /// The type of an HSM. The API's model allows any string, but CloudHSM has only these two types.
    HsmType {
        /// The older type, with FIPS mode only.
        Hsm1Medium = "hsm1.medium",
        /// The newer type, with both modes.
        Hsm2mMedium = "hsm2m.medium",
    }
    /// The IP versions of the addresses of a cluster's HSMs.
    NetworkType {
        /// IPv4 only.
        Ipv4 = "IPV4",
        /// IPv4 and IPv6.
        Dualstack = "DUALSTACK",
    }
    /// The backup policy of a cluster.
    BackupPolicy {
        /// The only policy that the API defines.
        Default = "DEFAULT",
    }
    /// The unit of a retention period.
    BackupRetentionType {
        /// Days, the only unit that the API defines.
        Days = "DAYS",
    }
}
