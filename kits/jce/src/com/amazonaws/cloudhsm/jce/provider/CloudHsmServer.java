package com.amazonaws.cloudhsm.jce.provider;

/** The address of a node. */
public class CloudHsmServer {
    final String host;
    final int port;

    CloudHsmServer(String host, int port) {
        this.host = host;
        this.port = port;
    }

    public static CloudHsmServerBuilder builder() {
        return new CloudHsmServerBuilder();
    }
}
