//! The certificate authorities (CAs) in the data directory. Two are the roots of the emulated hardware. The
//! third acts as the customer's CA, and also certifies the AWS APIs for HTTPS.
//!
//! Each CA is created on first use, and is then listed in the inventory of files that must exist. A listed CA
//! whose key file is missing or can't be decrypted is *lost*.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_cluster::{Authority, AuthorityKind, HardwareRoots, SystemClock};
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_home::{Home, HomeError, InventoryFile, ListedFile, check_private, files};
use strongroom_model::Blob;
use strongroom_node::Clock;

use crate::manager::ClusterManager;

const KINDS: [AuthorityKind; 3] =
    [AuthorityKind::Customer, AuthorityKind::AwsRoot, AuthorityKind::ManufacturerRoot];
/// The permission bits that a key file must not have: any access by the group or by others.
const FORBIDDEN_MODE_BITS: u32 = 0o077;

/// The CAs of a data directory. Each has a certificate file for users to install, and beside it a key file
/// that is encrypted under the root key.
pub(crate) struct Authorities {
    home: Home,
    inventory: Arc<InventoryFile>,
    loaded: Mutex<LoadedAuthorities>,
}

struct LoadedAuthorities {
    /// The keys that encrypt the key files. The first is derived from the current root key, and the others
    /// from previous root keys.
    sealing_keys: Vec<SealingKey>,
    customer: Option<Arc<Authority>>,
    hardware: Option<Arc<HardwareRoots>>,
}

/// Why an authority can't be used.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// A CA can't be generated or encoded, or its decrypted key file can't be parsed.
    #[error("{}: {}", path.display(), error.message)]
    NotCreated { path: PathBuf, error: strongroom_model::Error },
    /// The key file is missing or corrupt, or another root key has encrypted it.
    #[error(
        "{} is missing or damaged, or was encrypted with a different root.key: `strongroom status` explains \
         how to restore the file or accept the loss. To switch a cluster to a new CA, run `strongroom \
         cluster renew-certificate --new-ca`",
        path.display()
    )]
    NotOpened { path: PathBuf },
    #[error(transparent)]
    Home(#[from] HomeError),
}

impl Authorities {
    pub(crate) fn new(home: &Home, inventory: &Arc<InventoryFile>, root_keys: &[&SealingKey]) -> Self {
        Self {
            home: home.clone(),
            inventory: Arc::clone(inventory),
            loaded: Mutex::new(LoadedAuthorities::new(root_keys)),
        }
    }

    /// Switches to other root keys, and drops the cached CAs. Key files are sealed with the first key, and
    /// can be opened with any of the keys.
    pub(crate) fn switch_root_keys(&self, root_keys: &[&SealingKey]) {
        *self.loaded.lock() = LoadedAuthorities::new(root_keys);
    }

    /// Returns the CA that stands in for the customer's CA. It certifies each cluster for which the user
    /// brings no CA.
    pub(crate) fn customer(&self) -> Result<Arc<Authority>, AuthorityError> {
        let mut loaded = self.loaded.lock();
        if let Some(customer) = &loaded.customer {
            return Ok(Arc::clone(customer));
        }

        let customer = Arc::new(self.load_or_create(AuthorityKind::Customer, &loaded.sealing_keys)?);
        loaded.customer = Some(Arc::clone(&customer));
        Ok(customer)
    }

    /// Returns the root CAs of the emulated hardware, which are needed for clusters that the customer's own
    /// CA certifies.
    pub(crate) fn hardware(&self) -> Result<Arc<HardwareRoots>, AuthorityError> {
        let mut loaded = self.loaded.lock();
        if let Some(hardware) = &loaded.hardware {
            return Ok(Arc::clone(hardware));
        }

        let hardware = Arc::new(HardwareRoots {
            aws: self.load_or_create(AuthorityKind::AwsRoot, &loaded.sealing_keys)?,
            manufacturer: self.load_or_create(AuthorityKind::ManufacturerRoot, &loaded.sealing_keys)?,
        });
        loaded.hardware = Some(Arc::clone(&hardware));
        Ok(hardware)
    }

    /// Returns the name and the decrypted content of each CA that exists, for a backup.
    pub(crate) fn export(&self) -> Vec<(&'static str, Result<Blob, AuthorityError>)> {
        let loaded = self.loaded.lock();
        KINDS
            .into_iter()
            .filter_map(|kind| Some((file_stem(kind), self.read(kind, &loaded.sealing_keys).transpose()?)))
            .collect()
    }

    /// Returns the error of the first key file that is unusable without being lost, for example because of
    /// its permissions. Lost files are reported separately.
    pub(crate) fn first_error(&self) -> Option<AuthorityError> {
        let mut errors = self.export().into_iter().filter_map(|(_, content)| content.err());
        errors.find(|error| !matches!(error, AuthorityError::NotOpened { .. }))
    }

    /// Returns whether `file` is the key file of a CA that is lost.
    pub(in crate::manager) fn is_lost(&self, file: ListedFile) -> bool {
        let Some(kind) = KINDS.into_iter().find(|kind| listed_file(*kind) == file) else { return false };
        matches!(self.read(kind, &self.loaded.lock().sealing_keys), Err(AuthorityError::NotOpened { .. }))
    }

    /// Reseals the key files under the current root key, and rewrites certificate files that were changed or
    /// removed.
    pub(crate) fn repair(&self) {
        let loaded = self.loaded.lock();
        for kind in KINDS.into_iter().filter(|kind| self.key_file(*kind).exists()) {
            if let Err(error) = self.load_or_create(kind, &loaded.sealing_keys) {
                tracing::warn!("{error}");
            }
        }
    }

    /// Writes the CAs from a backup, after passing each existing key file to `move_away`. All CAs are read
    /// again on their next use.
    pub(crate) fn import(
        &self,
        authorities: &BTreeMap<ListedFile, Blob>,
        mut move_away: impl FnMut(PathBuf) -> io::Result<()>,
    ) -> Result<(), AuthorityError> {
        let mut loaded = self.loaded.lock();
        loaded.customer = None;
        loaded.hardware = None;

        for kind in KINDS {
            let Some(content) = authorities.get(&listed_file(kind)) else { continue };
            let path = self.key_file(kind);
            move_away(path.clone()).map_err(|error| HomeError::io("move", &path, error))?;
            self.seal(kind, content, &loaded.sealing_keys)?;
            self.load_or_create(kind, &loaded.sealing_keys)?;
        }
        Ok(())
    }

    fn key_file(&self, kind: AuthorityKind) -> PathBuf {
        listed_file(kind).path(&self.home)
    }

    fn seal(
        &self,
        kind: AuthorityKind,
        content: &[u8],
        sealing_keys: &[SealingKey],
    ) -> Result<(), HomeError> {
        write(
            &self.key_file(kind),
            &sealing_keys[0].seal(file_stem(kind).as_bytes(), content),
            files::PRIVATE,
        )
    }

    /// Decrypts a CA's key file, and reseals the file if a previous root key has sealed it. Returns `None` if
    /// the CA was never created.
    fn read(&self, kind: AuthorityKind, sealing_keys: &[SealingKey]) -> Result<Option<Blob>, AuthorityError> {
        let path = self.key_file(kind);
        let sealed = match fs::read(&path) {
            Ok(sealed) => sealed,
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(HomeError::io("read", &path, error).into());
            }
            // A lost CA must not be created again, because that would overwrite the certificate that clients
            // trust.
            Err(_) if self.inventory.get().files.contains(&listed_file(kind)) => {
                return Err(AuthorityError::NotOpened { path });
            }
            Err(_) => return Ok(None),
        };
        check_private(&path, FORBIDDEN_MODE_BITS, files::PRIVATE)?;

        let mut keys = sealing_keys.iter().enumerate();
        let opened =
            keys.find_map(|(index, key)| Some((index, key.open(file_stem(kind).as_bytes(), &sealed).ok()?)));
        let (key_index, content) = opened.ok_or(AuthorityError::NotOpened { path })?;

        let is_sealed_with_previous_key = key_index > 0;
        if is_sealed_with_previous_key {
            self.seal(kind, &content, sealing_keys)?;
        }
        Ok(Some(content))
    }

    /// Reads a CA, or creates it if it has never existed. Also lists the CA in the inventory, and writes its
    /// certificate file.
    fn load_or_create(
        &self,
        kind: AuthorityKind,
        sealing_keys: &[SealingKey],
    ) -> Result<Authority, AuthorityError> {
        let not_created = |error| AuthorityError::NotCreated { path: self.key_file(kind), error };
        let authority = match self.read(kind, sealing_keys)? {
            Some(content) => Authority::from_bytes(&content).map_err(not_created)?,
            None => {
                let authority = Authority::generate(kind, SystemClock.now()).map_err(not_created)?;
                self.seal(kind, &authority.to_bytes().map_err(not_created)?, sealing_keys)?;
                authority
            }
        };
        self.inventory.change(|inventory| inventory.files.insert(listed_file(kind)));

        // Compare the certificate file even for an existing CA, because a user may have moved or changed it.
        let path = self.home.authorities().join(format!("{}.crt", file_stem(kind)));
        let text = authority.certificate().to_pem();
        if fs::read_to_string(&path).ok().as_ref() != Some(&text) {
            write(&path, text.as_bytes(), files::PUBLIC)?;
            tracing::info!("wrote the certificate {}", path.display());
        }
        Ok(authority)
    }
}

impl ClusterManager {
    /// Returns the CA that certifies the AWS APIs. A restore can replace this CA.
    ///
    /// The same CA certifies clusters. A cluster's certificate names no host, so it can't be used to
    /// impersonate the APIs. The APIs' certificate could be used to impersonate a cluster, so its private key
    /// must never leave the daemon's memory.
    pub(crate) fn https_authority(&self) -> Result<Arc<Authority>, AuthorityError> {
        // Check the root key first. The next call may create the CA, which must not be sealed under a wrong
        // key.
        self.check_root_key()?;
        self.authorities.customer()
    }
}

impl LoadedAuthorities {
    fn new(root_keys: &[&SealingKey]) -> Self {
        Self {
            sealing_keys: root_keys.iter().map(|root| root.derive("authorities")).collect(),
            customer: None,
            hardware: None,
        }
    }
}

fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), HomeError> {
    files::replace(path, content, mode).map_err(|error| HomeError::io("write", path, error))
}

/// Returns the name of a CA's files, without the extension. The name is also authenticated along with the
/// sealed key.
fn file_stem(kind: AuthorityKind) -> &'static str {
    listed_file(kind).authority().expect("the file is that of a CA")
}

const fn listed_file(kind: AuthorityKind) -> ListedFile {
    match kind {
        AuthorityKind::AwsRoot => ListedFile::AwsRoot,
        AuthorityKind::ManufacturerRoot => ListedFile::ManufacturerRoot,
        AuthorityKind::Customer => ListedFile::CustomerCa,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn home() -> (tempfile::TempDir, Home) {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        (dir, home)
    }

    fn open(home: &Home, root: &SealingKey) -> Authorities {
        let inventory = InventoryFile::new(home);
        inventory.load(Default::default);
        Authorities::new(home, &Arc::new(inventory), &[root])
    }

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn ca_is_created_once_with_private_key_file() {
        let (_dir, home) = home();
        let root = SealingKey::generate();
        let made = open(&home, &root).customer().unwrap();
        let again = open(&home, &root);
        assert_eq!(again.customer().unwrap().certificate(), made.certificate());
        assert_eq!(fs::read_to_string(home.customer_ca()).unwrap(), made.certificate().to_pem());
        let key = home.authorities().join("customerCA.key");
        assert_eq!((mode(&key), mode(&home.customer_ca())), (0o600, 0o644));
        let secret = made.to_bytes().unwrap();
        let sealed = fs::read(&key).unwrap();
        assert!(!sealed.windows(32).any(|part| secret.windows(32).any(|other| part == other)));
        // The roots are made when they're needed.
        assert!(!home.authorities().join("manufacturer_EMULATOR_root.key").exists());
        let roots = again.hardware().unwrap();
        let aws = fs::read_to_string(home.authorities().join("AWS_CloudHSM_EMULATOR_Root-G1.crt")).unwrap();
        assert_eq!(aws, roots.aws.certificate().to_pem());

        fs::remove_file(home.customer_ca()).unwrap();
        open(&home, &root).customer().unwrap();
        assert!(home.customer_ca().exists());
    }

    #[test]
    fn exposed_damaged_or_foreign_ca_is_refused() {
        let (_dir, home) = home();
        let root = SealingKey::generate();
        open(&home, &root).customer().unwrap();
        let key = home.authorities().join("customerCA.key");
        fs::set_permissions(&key, fs::Permissions::from_mode(0o640)).unwrap();
        let refusal = |root: &SealingKey| open(&home, root).customer().unwrap_err();
        let is_not_opened = |error| matches!(error, AuthorityError::NotOpened { path, .. } if path == key);
        assert!(matches!(refusal(&root), AuthorityError::Home(HomeError::Exposed { wanted: 0o600, .. })));
        fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
        assert!(is_not_opened(refusal(&SealingKey::generate())));
        let mut sealed = fs::read(&key).unwrap();
        sealed[40] ^= 1;
        fs::write(&key, sealed).unwrap();
        assert!(is_not_opened(refusal(&root)));

        fs::remove_file(&key).and(fs::remove_file(home.customer_ca())).unwrap();
        assert!(is_not_opened(refusal(&root)));
    }
}
