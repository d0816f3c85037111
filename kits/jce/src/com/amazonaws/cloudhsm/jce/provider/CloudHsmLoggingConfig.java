package com.amazonaws.cloudhsm.jce.provider;

/** The settings of the log. All providers of a process share one log, and the first settings apply. */
public class CloudHsmLoggingConfig {
    final String type;
    final String file;
    final String level;
    final String interval;

    CloudHsmLoggingConfig(String type, String file, String level, String interval) {
        this.type = type;
        this.file = file;
        this.level = level;
        this.interval = interval;
    }

    public static CloudHsmLoggingConfigBuilder builder() {
        return new CloudHsmLoggingConfigBuilder();
    }
}
