//! Checks that the passwords stored by the installation still work: those in `secrets.json`, those of KMS key
//! stores, and that of the external key store (XKS) proxy. The check compares hashes instead of logging in,
//! so it can't lock a user out.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_crypto::digest::digest;
use strongroom_crypto::password;
use strongroom_daemon_control::{Part, Problem, Severity};
use strongroom_daemon_home::SavedPasswords;
use strongroom_model::{Hash, Role, UserName};

use crate::manager::ClusterManager;

/// How long one check may spend on hashing passwords. The next check continues with the remaining passwords.
const HASHING_BUDGET: Duration = Duration::from_secs(2);

/// Verifies passwords, and caches the results, because password hashing is slow by design.
#[derive(Default)]
pub(super) struct Verifier {
    /// Whether a password has matched a hash, keyed by a digest of the two.
    results: Mutex<HashMap<Vec<u8>, bool>>,
}

/// One check of all passwords. It copies the results that it uses from `earlier` to `results`, so that
/// outdated ones are evicted.
struct Round<'a> {
    manager: &'a ClusterManager,
    earlier: HashMap<Vec<u8>, bool>,
    results: &'a mut HashMap<Vec<u8>, bool>,
    deadline: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Right,
    Wrong,
    NoUser,
    /// The cluster isn't served, or the round has used up its time for hashing.
    Unknown,
}

impl Verifier {
    /// Returns a problem for each password that no longer works.
    pub(super) fn problems(&self, manager: &ClusterManager) -> Vec<Problem> {
        let mut results = self.results.lock();
        let earlier = std::mem::take(&mut *results);
        let mut round =
            Round { manager, earlier, results: &mut results, deadline: Instant::now() + HASHING_BUDGET };

        let mut problems = round.check_key_stores();
        problems.extend(round.check_xks_proxy());
        problems.extend(round.check_saved_passwords());
        problems
    }
}

impl Round<'_> {
    fn check_key_stores(&mut self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for login in self.manager.hosted_services().iter().flat_map(|service| service.key_store_logins()) {
            let Ok(user) = login.user.parse() else { continue };
            let cluster = &login.cluster;
            let (state, command) = match self.verify(cluster, Role::CryptoUser, &user, &login.password) {
                Verdict::Wrong => ("has a different password", "change-password"),
                Verdict::NoUser => ("doesn't exist", "create"),
                Verdict::Right | Verdict::Unknown => continue,
            };

            let hint = format!(
                "The user {user} of {cluster} {state}. Call DisconnectCustomKeyStore, and have an officer run `strongroom \
                 user {command} --cluster {cluster} --username {user} --role crypto-user`. Then call UpdateCustomKeyStore \
                 with that password, and ConnectCustomKeyStore"
            );
            let text = format!("The key store {} can't log in", login.store);
            problems.push(Problem::of_daemon(Severity::Bad, text, hint));
        }
        problems
    }

    fn check_xks_proxy(&mut self) -> Option<Problem> {
        let manager = self.manager;
        let (cluster, user, password) = manager.configured.get()?.xks_login.as_ref()?;
        let exists = manager.served(cluster).is_some()
            || manager.problem_of(&Part::Cluster(cluster.clone())).is_some();

        let problem = match self.verify(cluster, Role::CryptoUser, user, password) {
            Verdict::Unknown if !exists => format!("There is no cluster {cluster}. Create or restore it"),
            Verdict::NoUser => format!("Cluster {cluster} has no crypto user {user}. Create that user"),
            Verdict::Wrong => {
                format!("The user {user} of cluster {cluster} has a different password. Change that password")
            }
            Verdict::Right | Verdict::Unknown => return None,
        };

        let hint = format!(
            "{problem}, or fix the [xks] section of {} and restart the daemon",
            manager.config_file.display()
        );
        Some(Problem::of_daemon(Severity::Warning, "The XKS proxy can't log in", hint))
    }

    fn check_saved_passwords(&mut self) -> Vec<Problem> {
        let home = self.manager.home();
        let mut problems = Vec::new();
        for (cluster, secrets) in SavedPasswords::read(home).clusters() {
            for (role, user) in secrets.users() {
                if self.verify(cluster, role, &user.username, user.password.as_bytes()) == Verdict::Wrong {
                    let text = format!(
                        "The saved password of {role} {} in cluster {cluster} is outdated",
                        user.username
                    );
                    let hint = format!(
                        "The next command that uses this password will fail and remove it. Update or delete \
                         the password in {}",
                        home.secrets().display()
                    );
                    problems.push(Problem::of_daemon(Severity::Warning, text, hint));
                }
            }
        }
        problems
    }

    fn verify(&mut self, cluster: &str, role: Role, user: &UserName, given: &[u8]) -> Verdict {
        let Some(service) = self.manager.served(cluster) else { return Verdict::Unknown };
        let Some(hash) = service.cluster().password_hash(role, user) else { return Verdict::NoUser };

        // The zero byte separates the hash from the password.
        let key = digest(Hash::Sha256, &[hash.as_bytes(), &[0], given]);
        let is_right = match self.earlier.get(&key) {
            Some(is_right) => *is_right,
            None if Instant::now() < self.deadline => password::verify(given, &hash, self.manager.hash_cost),
            None => return Verdict::Unknown,
        };

        self.results.insert(key, is_right);
        if is_right { Verdict::Right } else { Verdict::Wrong }
    }
}
