//! Clusters under real clients: who may do what, what survives, and what attackers get.

mod accounts;
mod attacks;
mod attacks_on_keys;
mod attacks_on_wrapping;
mod audit;
mod backups;
mod durability;
mod failover;
mod hostile;
mod key_rules;
mod lenient;
mod permissions;
mod quorum_rules;
mod restart;
mod secrecy;
mod several_machines;
mod sharing;
mod tls;
mod two_users;
