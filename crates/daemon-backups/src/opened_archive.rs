//! Opens images with the right root keys, and describes their content.

use std::io::{Read, Seek};
use std::path::Path;
use std::sync::Arc;

use strongroom_cluster::{BackupRoots, ClusterError, Image, SealedImage};
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_control::{BackupSource, VerifiedBackup};
use strongroom_daemon_home::{KeyRing, RootKeys};

use super::{BackupError, Backups, ImageFile};

/// An image that was read and verified completely.
pub struct OpenedImage {
    /// Its content.
    pub image: Image,
    /// The root keys that its installation had.
    pub keys: KeyRing,
    /// Its size in bytes.
    pub bytes: u64,
}

/// Verifies the image in a file with only these keys, and describes it.
pub fn verify_file(path: &Path, keys: &KeyRing) -> Result<VerifiedBackup, BackupError> {
    Ok(describe(open_file(path, keys)?.image))
}

/// Reads and verifies the image in a file with only these keys.
pub fn open_file(path: &Path, keys: &KeyRing) -> Result<OpenedImage, BackupError> {
    open(ImageFile::open(path)?, Some(keys), keys.pairs().next())
}

impl Backups {
    /// Reads and verifies an image, with the root keys of this home directory or with the given ones.
    pub fn read_with(
        &self,
        source: &BackupSource,
        given: Option<&Arc<RootKeys>>,
    ) -> Result<OpenedImage, BackupError> {
        let open = |image| open(image, Some(&self.keys()), given);
        match source {
            BackupSource::Id(id) if given.is_none() => self.checking(id, open),
            _ => open(self.image(source)?),
        }
    }

    /// Reads and verifies a backup of this home directory.
    pub fn read(&self, id: &str) -> Result<Image, BackupError> {
        Ok(self.read_with(&BackupSource::Id(id.to_owned()), None)?.image)
    }

    /// Returns the key ring of the newest backup on this machine that the present keys open.
    pub fn newest_key_ring(&self) -> Option<KeyRing> {
        let mut all = self.list(None).into_iter().rev().filter(|info| info.source.is_none());
        all.find_map(|info| Some(open(self.image_here(&info.id)?, Some(&self.keys()), None).ok()?.keys))
    }

    /// Verifies an image, and describes it. If keys are given, no others are tried.
    pub fn verify(
        &self,
        source: &BackupSource,
        given: Option<&Arc<RootKeys>>,
    ) -> Result<VerifiedBackup, BackupError> {
        let opened = match given {
            Some(_) => open(self.image(source)?, None, given),
            None => self.read_with(source, None),
        };
        Ok(describe(opened?.image))
    }

    /// Returns the image of a backup, after checking every byte.
    pub(super) fn intact_image(&self, id: &str) -> Result<ImageFile, BackupError> {
        self.checking(id, |mut image| self.authenticate(&mut image).map(|()| image))
    }

    pub(super) fn authenticate(&self, image: &mut ImageFile) -> Result<(), BackupError> {
        let sealed = SealedImage::parse(image)?;
        let keys = self.keys();
        let roots = keys.pairs().map(|pair| backup_roots(pair)).find(|roots| sealed.is_under(roots));
        let roots = roots.ok_or_else(|| unknown_keys(&sealed, Some(&keys)))?;
        Ok(wiping_stack(|| sealed.authenticate(&roots))?)
    }

    fn image(&self, source: &BackupSource) -> Result<ImageFile, BackupError> {
        match source {
            BackupSource::Id(id) => self.catalogue.image(id),
            BackupSource::File(path) => Ok(ImageFile::open(path)?),
        }
    }
}

/// Calls `work`, and then wipes the stack that it has used. The cipher leaves blocks of plaintext there, and
/// an image contains saved passwords.
pub fn wiping_stack<T>(work: impl FnOnce() -> T) -> T {
    #[inline(never)]
    fn call<T>(work: impl FnOnce() -> T) -> T {
        work()
    }

    #[inline(never)]
    fn wipe() {
        strongroom_model::wipe(&mut [0; 128 * 1024]);
    }

    let result = call(work);
    wipe();
    result
}

/// Derives the two keys that encrypt all images.
pub(super) fn backup_roots(keys: &RootKeys) -> BackupRoots {
    roots_of(&keys.root, &keys.maker)
}

fn roots_of(root: &SealingKey, maker: &SealingKey) -> BackupRoots {
    BackupRoots::new(&maker.to_bytes(), &root.derive("backup service root").to_bytes())
}

pub(super) fn open(
    image: ImageFile,
    own: Option<&KeyRing>,
    given: Option<&Arc<RootKeys>>,
) -> Result<OpenedImage, BackupError> {
    let bytes = image.len().unwrap_or_default();
    let sealed = SealedImage::parse(image)?;
    let mut candidates = own.into_iter().flat_map(KeyRing::pairs).chain(given);
    let Some(pair) = candidates.find(|pair| sealed.is_under(&backup_roots(pair))) else {
        return Err(given.map_or_else(|| unknown_keys(&sealed, own), |keys| wrong_keys(&sealed, keys)));
    };
    let image = wiping_stack(|| sealed.open(&backup_roots(pair)))?;
    Ok(OpenedImage { keys: KeyRing::new(Arc::clone(pair), &image.installation.key_ring), image, bytes })
}

/// Returns the error for an image whose header names none of the installation's keys.
fn unknown_keys(image: &SealedImage<impl Read + Seek>, own: Option<&KeyRing>) -> BackupError {
    let mut pairs = own.into_iter().flat_map(KeyRing::pairs);
    let named = pairs.find(|pair| image.matching_keys(&backup_roots(pair)) == Some([true, true]));
    named.map_or(ClusterError::OtherBackupKeys.into(), |pair| wrong_keys(image, pair))
}

fn wrong_keys(image: &SealedImage<impl Read + Seek>, keys: &RootKeys) -> BackupError {
    BackupError::WrongKeys(match image.matching_keys(&backup_roots(keys)) {
        _ if image.is_under(&roots_of(&keys.maker, &keys.root)) => "root.key and maker.key are swapped",
        Some([true, true]) => {
            return ClusterError::Backup("its header was modified: use another copy".to_owned()).into();
        }
        Some([true, false]) => "it was made with another root.key",
        Some([false, true]) => "it was made with another maker.key",
        Some([false, false]) => "it was made with another root.key and another maker.key",
        None => "it was made with another root.key or maker.key",
    })
}

fn describe(Image { header, clusters, installation, .. }: Image) -> VerifiedBackup {
    let first = clusters.iter().find(|cluster| cluster.lineage().serial == header.serial);
    let first = first.map(|cluster| cluster.summary).unwrap_or_default();
    let clusters = clusters
        .into_iter()
        .map(|cluster| (cluster.layout.name, cluster.summary.users, cluster.summary.objects));
    let authorities = installation.authorities.iter().map(|ca| format!("authorities/{}.key", ca.name));
    VerifiedBackup {
        id: header.id,
        serial: header.serial,
        created: header.created,
        users: first.users,
        objects: first.objects,
        is_installation: installation.is_whole,
        clusters: clusters.collect(),
        apis: installation.apis.into_iter().map(|api| (api.name, api.inventory)).collect(),
        files: installation.files.into_iter().map(|file| file.name).chain(authorities).collect(),
        missing: installation.missing,
    }
}
