package com.amazonaws.cloudhsm.jce.provider;

import java.io.File;

/** Builds a {@link CloudHsmLoggingConfig}. Without a level there is no log. */
public class CloudHsmLoggingConfigBuilder {
    private String type;
    private String file;
    private String level;
    private String interval;

    /** Takes {@code file} or {@code term}. */
    public CloudHsmLoggingConfigBuilder withLogType(String type) {
        this.type = type;
        return this;
    }

    public CloudHsmLoggingConfigBuilder withLogFile(String file) {
        this.file = file == null ? null : new File(file).getAbsolutePath();
        return this;
    }

    /** Takes {@code error}, {@code warn}, {@code info}, {@code debug} or {@code trace}. */
    public CloudHsmLoggingConfigBuilder withLogLevel(String level) {
        this.level = level;
        return this;
    }

    /** Takes {@code daily}, {@code hourly} or {@code never}. */
    public CloudHsmLoggingConfigBuilder withLogInterval(String interval) {
        this.interval = interval;
        return this;
    }

    public CloudHsmLoggingConfig build() {
        return new CloudHsmLoggingConfig(type, file, level, interval);
    }
}
