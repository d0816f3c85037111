//! The AWS Private CA API: authorities, certificates and revocation, with keys in a cluster.
