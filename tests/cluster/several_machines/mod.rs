//! Clusters whose store is in etcd, on several machines.

mod damage;
mod election;
mod failures;
mod figures;
mod history;
mod logouts;
mod moves;
mod place;
mod refusals;
mod slots;
mod timeline;
mod workload;
