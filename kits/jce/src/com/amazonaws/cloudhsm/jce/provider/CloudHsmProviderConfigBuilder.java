package com.amazonaws.cloudhsm.jce.provider;

/** Builds a {@link CloudHsmProviderConfig}. It needs a cluster. */
public class CloudHsmProviderConfigBuilder {
    private CloudHsmCluster cluster;
    private CloudHsmLoggingConfig logging;

    public CloudHsmProviderConfigBuilder withCluster(CloudHsmCluster cluster) {
        this.cluster = cluster;
        return this;
    }

    public CloudHsmProviderConfigBuilder withCloudHsmLogging(CloudHsmLoggingConfig logging) {
        this.logging = logging;
        return this;
    }

    public CloudHsmProviderConfig build() {
        if (cluster == null) {
            throw new IllegalArgumentException("the configuration has no cluster: call withCluster");
        }
        return new CloudHsmProviderConfig(cluster, logging == null ? CloudHsmLoggingConfig.builder().build() : logging);
    }
}
