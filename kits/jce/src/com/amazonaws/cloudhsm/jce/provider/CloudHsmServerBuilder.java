package com.amazonaws.cloudhsm.jce.provider;

/** Builds a {@link CloudHsmServer}. It needs a host. */
public class CloudHsmServerBuilder {
    private String host;
    private int port = 2223;

    public CloudHsmServerBuilder withHostIP(String host) {
        this.host = host;
        return this;
    }

    public CloudHsmServerBuilder withPort(int port) {
        if (port < 1 || port > 65535) {
            throw new IllegalArgumentException("withPort takes 1 to 65535, not " + port);
        }
        this.port = port;
        return this;
    }

    /** Exists for binary compatibility with code compiled against this signature. */
    public CloudHsmServerBuilder withPort(Integer port) {
        return port == null ? this : withPort(port.intValue());
    }

    public CloudHsmServer build() {
        if (host == null || host.trim().isEmpty()) {
            throw new IllegalArgumentException("the server has no address: call withHostIP");
        }
        return new CloudHsmServer(host.trim(), port);
    }
}
