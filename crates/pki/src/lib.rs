//! Certificates, CRLs and OCSP answers by the rules of AWS Private CA.
