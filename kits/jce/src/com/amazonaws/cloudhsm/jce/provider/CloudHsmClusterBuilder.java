package com.amazonaws.cloudhsm.jce.provider;

import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.UUID;

/** Builds a {@link CloudHsmCluster}. It needs a server and the certificate of the CA. */
public class CloudHsmClusterBuilder {
    private final List<CloudHsmServer> servers = new ArrayList<>();
    private String name;
    private String caFile;
    private boolean checksAvailability = true;

    /** Sets the provider's name. Without it, the name is random. */
    public CloudHsmClusterBuilder withClusterUniqueIdentifier(String name) {
        this.name = name;
        return this;
    }

    /** Sets the file with the certificate of the CA that signed the cluster's. */
    public CloudHsmClusterBuilder withHsmCAFilePath(String caFile) {
        this.caFile = caFile;
        return this;
    }

    /** Adds a node. The provider learns the others from it. */
    public CloudHsmClusterBuilder withServer(CloudHsmServer server) {
        servers.add(Objects.requireNonNull(server, "the server is null"));
        return this;
    }

    public CloudHsmClusterBuilder withOptions(OptionalParameters option, boolean value) {
        if (option == OptionalParameters.KEY_AVAILABILITY_CHECK) {
            checksAvailability = !value;
        }
        return this;
    }

    /** Exists for binary compatibility with code compiled against this signature. */
    public CloudHsmClusterBuilder withOptions(OptionalParameters option, Object value) {
        if (!(value instanceof Boolean)) {
            throw new IllegalArgumentException("the option " + option + " takes true or false");
        }
        return withOptions(option, ((Boolean) value).booleanValue());
    }

    public CloudHsmCluster build() {
        if (servers.isEmpty()) {
            throw new IllegalArgumentException("the cluster has no server: call withServer");
        }
        if (caFile == null || caFile.isEmpty()) {
            throw new IllegalArgumentException("the cluster has no certificate of its CA: call withHsmCAFilePath");
        }
        boolean hasName = name != null && !name.isEmpty();
        return new CloudHsmCluster(hasName ? name : UUID.randomUUID().toString(), caFile, checksAvailability, servers);
    }
}
