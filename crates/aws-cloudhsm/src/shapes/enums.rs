//! The enumerations of the API's model.

strongroom_aws::choices! {
    /// The state of a cluster.
    ClusterState {
        /// It's being created.
        CreateInProgress = "CREATE_IN_PROGRESS",
        /// It needs its first HSM, then the customer's certificates.
        Uninitialized = "UNINITIALIZED",
        /// It installs the certificates.
        InitializeInProgress = "INITIALIZE_IN_PROGRESS",
        /// It needs the first officer's password.
        Initialized = "INITIALIZED",
        /// It can be used.
        Active = "ACTIVE",
        /// Its HSMs change.
        UpdateInProgress = "UPDATE_IN_PROGRESS",
        /// It changes its HSM type.
        ModifyInProgress = "MODIFY_IN_PROGRESS",
        /// It changes its HSM type back.
        RollbackInProgress = "ROLLBACK_IN_PROGRESS",
        /// It's being deleted.
        DeleteInProgress = "DELETE_IN_PROGRESS",
        /// It's deleted.
        Deleted = "DELETED",
        /// One of its HSMs is degraded.
        Degraded = "DEGRADED",
        /// AWS doesn't say when a cluster has this state, so none here gets it. Filters can name it.
        PendingRollback = "PENDING_ROLLBACK",
    }
    /// The state of an HSM.
    HsmState {
        /// It's being created.
        CreateInProgress = "CREATE_IN_PROGRESS",
        /// It can be used.
        Active = "ACTIVE",
        /// Its node is stopped, disconnected, or not up to date.
        Degraded = "DEGRADED",
        /// It's being deleted.
        DeleteInProgress = "DELETE_IN_PROGRESS",
        /// It's deleted.
        Deleted = "DELETED",
    }
    /// The state of a backup.
    BackupState {
        /// It's being created.
        CreateInProgress = "CREATE_IN_PROGRESS",
        /// It can be used.
        Ready = "READY",
        /// It's deleted.
        Deleted = "DELETED",
        /// It will be deleted within seven days, unless it's restored.
        PendingDeletion = "PENDING_DELETION",
    }
    /// The mode of a cluster, which determines the allowed algorithms.
    ClusterMode {
        /// The algorithms that FIPS 140 allows.
        Fips = "FIPS",
        /// All algorithms of CloudHSM.
        NonFips = "NON_FIPS",
    }
    /// The type of an HSM. The API's model allows any text, but CloudHSM has only these.
    HsmType {
        /// The older type, with FIPS mode only.
        Hsm1Medium = "hsm1.medium",
        /// The newer type, with both modes.
        Hsm2mMedium = "hsm2m.medium",
    }
    /// The kind of addresses of HSMs.
    NetworkType {
        /// IPv4.
        Ipv4 = "IPV4",
        /// IPv4 and IPv6.
        Dualstack = "DUALSTACK",
    }
    /// The backup policy.
    BackupPolicy {
        /// The only one.
        Default = "DEFAULT",
    }
    /// The unit of a retention period.
    BackupRetentionType {
        /// Days.
        Days = "DAYS",
    }
}
