package com.amazonaws.cloudhsm.jce.jni;

/** The parameter sets of ML-DSA (FIPS 204). */
public enum MldsaAlgorithm {
    MlDsa44,
    MlDsa65,
    MlDsa87
}
