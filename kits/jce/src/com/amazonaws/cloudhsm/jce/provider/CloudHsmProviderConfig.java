package com.amazonaws.cloudhsm.jce.provider;

import com.amazonaws.cloudhsm.jce.internal.Message;

/** The configuration of a provider that reads no file. */
public class CloudHsmProviderConfig {
    final CloudHsmCluster cluster;
    private final CloudHsmLoggingConfig logging;

    CloudHsmProviderConfig(CloudHsmCluster cluster, CloudHsmLoggingConfig logging) {
        this.cluster = cluster;
        this.logging = logging;
    }

    public static CloudHsmProviderConfigBuilder builder() {
        return new CloudHsmProviderConfigBuilder();
    }

    /** Writes what {@code crates/jce/src/connections.rs} reads. */
    void writeTo(Message message) {
        message.text(cluster.name).text(cluster.caFile).flag(cluster.checksAvailability).number(cluster.servers.size());
        cluster.servers.forEach(server -> message.text(server.host).number(server.port));
        message.text(logging.type).text(logging.file).text(logging.level).text(logging.interval);
    }
}
