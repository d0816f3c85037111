//! Exports the public keys and certificates that `--seed` has loaded as PEM files, so that a test can verify
//! signatures or encrypt data without the HSM.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use strongroom_crypto::digest::digest;
use strongroom_crypto::x509::Certificate;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_daemon_home::{Home, HomeError};
use strongroom_model::{Hash, hex};

use crate::attributes::percent_encoded;
use crate::error::{CliError, ErrorCode};
use crate::system::files;

/// The maximum length of a file name without its extension, in bytes. File systems allow 255 for the whole
/// name.
const MAX_STEM_LEN: usize = 200;
/// The length of the hash that ends a truncated file name, in bytes before hexadecimal encoding.
const NAME_HASH_LEN: usize = 8;

/// Writes a public key to `LABEL.pem`, and its certificate chain, if there is one, to `LABEL.crt`. Files that
/// already have the right content aren't touched.
pub(super) fn write(
    directory: &Path,
    label: &str,
    public_key: &[u8],
    chain: &[&Certificate],
) -> Result<(), CliError> {
    files::create_public_directories(directory).map_err(|error| HomeError::io("create", directory, error))?;

    let public_key = pem_rfc7468::encode_string("PUBLIC KEY", pem_rfc7468::LineEnding::LF, public_key)
        .map_err(|error| {
            CliError::new(ErrorCode::Internal, format!("a public key can't be encoded: {error}"))
        })?;
    let chain: String = chain.iter().map(|certificate| certificate.to_pem()).collect();

    for (extension, content) in [("pem", public_key), ("crt", chain)] {
        let path = directory.join(format!("{}.{extension}", file_stem(label)));
        if !content.is_empty() && files::read(&path)?.as_deref() != Some(content.as_bytes()) {
            files::replace(&path, PUBLIC, content.as_bytes())?;
        }
    }
    Ok(())
}

/// Removes the files of a deleted cluster, so that they can't be mistaken for those of a new cluster with the
/// same name.
pub(crate) fn remove(home: &Home, cluster: &str) -> Result<(), CliError> {
    let directory = home.public_files(cluster);
    match fs::remove_dir_all(&directory) {
        Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Err(HomeError::io("delete", &directory, error).into())
        }
        _ => Ok(()),
    }
}

/// Returns the file name for a label, without an extension. A label that is too long is truncated, and a hash
/// of the whole label keeps the name unique.
fn file_stem(label: &str) -> String {
    let encoded = percent_encoded(label.as_bytes());
    if encoded.len() <= MAX_STEM_LEN {
        return encoded;
    }

    let hash = hex(&digest(Hash::Sha256, &[label.as_bytes()])[..NAME_HASH_LEN]);
    let suffix = format!("-{hash}");
    format!("{}{suffix}", &encoded[..MAX_STEM_LEN - suffix.len()])
}
