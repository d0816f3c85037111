package com.amazonaws.cloudhsm.jce.provider;

import java.util.ArrayList;
import java.util.List;

/** A cluster that a provider reaches over TLS. */
public class CloudHsmCluster {
    final String name;
    final String caFile;
    final boolean checksAvailability;
    final List<CloudHsmServer> servers;

    CloudHsmCluster(String name, String caFile, boolean checksAvailability, List<CloudHsmServer> servers) {
        this.name = name;
        this.caFile = caFile;
        this.checksAvailability = checksAvailability;
        this.servers = new ArrayList<>(servers);
    }

    public static CloudHsmClusterBuilder builder() {
        return new CloudHsmClusterBuilder();
    }
}
