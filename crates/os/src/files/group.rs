//! Determines whether the group permissions of a file give other users access to it.

use std::path::Path;

/// Returns whether this process is a member of the file's group, and no other user of the machine is. That
/// holds for a container's group and for a user's private group. Returns false in case of doubt, and on
/// systems other than Linux.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables, clippy::missing_const_for_fn))]
pub fn has_private_group(path: &Path) -> bool {
    #[cfg(target_os = "linux")]
    return linux::has_private_group(path).unwrap_or(false);
    #[cfg(not(target_os = "linux"))]
    false
}

#[cfg(target_os = "linux")]
mod linux {
    use std::os::unix::fs::MetadataExt;
    use std::path::Path;
    use std::{env, io};

    use nix::unistd::{Gid, Group, User, getegid, geteuid, getgroups};

    pub(super) fn has_private_group(path: &Path) -> io::Result<bool> {
        let gid = Gid::from_raw(path.metadata()?.gid());
        if gid != getegid() && !getgroups()?.contains(&gid) {
            return Ok(false);
        }

        // Under Kubernetes, which sets this variable in every container, the group is assumed to be private.
        // The name check below can't work, because a pod's group IDs are unrelated to the names in its image.
        if env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            return Ok(true);
        }

        // Unlike `/etc/passwd` and `/etc/group`, these lookups include the accounts of a directory service.
        let user = User::from_uid(geteuid())?;
        Ok(match Group::from_gid(gid)? {
            Some(group) => user.is_some_and(|user| is_private_to(&user.name, &group.name, &group.mem)),
            // A group without a name is assumed to be a private one that a container runtime has added. The
            // exception is the user's primary group, which other accounts could share.
            None => user.is_none_or(|user| user.gid != gid),
        })
    }

    /// Returns whether a group belongs to one user only. A group's member list omits the users whose primary
    /// group it is, so the group must also be named after the user.
    fn is_private_to(user: &str, group: &str, members: &[String]) -> bool {
        group == user && members.iter().all(|member| member == user)
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        #[test]
        fn group_with_another_name_or_member_is_not_private() {
            assert!(is_private_to("alice", "alice", &[]));
            assert!(is_private_to("alice", "alice", &["alice".to_owned()]));
            assert!(!is_private_to("alice", "alice", &["bob".to_owned()]));
            assert!(!is_private_to("alice", "staff", &[]));
        }
    }
}
