//! Programs and libraries that speak PKCS#11, with their keys in a cluster.

mod cloudhsm_jce;
mod cloudhsm_openssl;
mod cryptoki;
mod graphene;
mod harness;
mod java;
mod nginx;
mod nss;
mod openssh;
mod openssl;
mod p11tool;
mod pkcs11_tool;
mod python;
mod python_pkcs11;
mod softhsm_import;
mod stunnel;
mod suites;
