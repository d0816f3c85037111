package com.amazonaws.cloudhsm.jce.provider;

/** The options of a {@link CloudHsmCluster}. */
public enum OptionalParameters {
    /** Has no effect: the provider checks a key without a request. */
    VALIDATE_KEY_AT_INIT,
    /** True turns the key availability check off, as with AWS's provider. */
    KEY_AVAILABILITY_CHECK
}
