//! Programs and libraries that speak PKCS#11, with their keys in a cluster.

mod cryptoki;
mod graphene;
mod java;
mod libp11;
mod nginx;
mod nss;
mod openssh;
mod p11tool;
mod pkcs11_tool;
mod python;
mod stunnel;
mod suites;
