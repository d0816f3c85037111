//! Outputs in mechanism parameters: versions, initialisation vectors, handles of further keys, and data.

use cryptoki_sys::*;
use strongroom_model::{Algorithm, Error, KeyType, Result, ReturnCode};

use super::{Parameter, ParsedMechanism};
use crate::abi::{InPtr, OutBytes, OutPtr};

/// The outputs in a mechanism's parameters.
pub(crate) enum ParamOutputs {
    /// None. The function has its own output for the new key.
    Usual,
    /// The handles of further keys.
    Further(Vec<OutPtr<CK_OBJECT_HANDLE>>),
    /// The version in a premaster secret. The pointer may be null.
    Version(OutPtr<CK_VERSION>),
    /// The initialisation vector that is derived from a password together with a key; or the seed of domain parameters.
    Iv(OutPtr<u8>),
    /// The keys and initialisation vectors of a TLS connection.
    Connection { out: OutPtr<CK_SSL3_KEY_MAT_OUT>, ivs: [*mut u8; 2], macs: bool, keys: bool },
    /// The derived data.
    Output(OutBytes),
}

impl ParamOutputs {
    /// Finds the outputs.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID` if a required pointer is null.
    ///
    /// # Safety
    ///
    /// As for [`super::parse`], which must have accepted the mechanism. Outputs that aren't NULL are writable.
    pub(crate) unsafe fn find(ck: CK_MECHANISM, parsed: &ParsedMechanism) -> Result<Self> {
        let parameter = Parameter::new(ck);
        // SAFETY: guaranteed by the caller.
        unsafe {
            Ok(match parsed.spec.algorithm {
                // AWS CloudHSM's structure has no further keys.
                Algorithm::KbkdfCounter | Algorithm::KbkdfDoublePipeline
                    if parameter.has_size_of::<CK_SP800_108_KDF_PARAMS>() =>
                {
                    let ck: CK_SP800_108_KDF_PARAMS = parameter.structure()?;
                    further(parameter, ck.pAdditionalDerivedKeys, ck.ulAdditionalDerivedKeys)?
                }
                Algorithm::KbkdfFeedback => {
                    let ck: CK_SP800_108_FEEDBACK_KDF_PARAMS = parameter.structure()?;
                    further(parameter, ck.pAdditionalDerivedKeys, ck.ulAdditionalDerivedKeys)?
                }
                Algorithm::Pkcs12Pbe
                    if matches!(parsed.spec.key_type, Some(KeyType::Des2 | KeyType::Des3)) =>
                {
                    let ck: CK_PBE_PARAMS = parameter.structure()?;
                    Self::Iv(OutPtr::new(ck.pInitVector))
                }
                Algorithm::SeededParameterGen => {
                    let ck: CK_DSA_PARAMETER_GEN_PARAM = parameter.structure()?;
                    if ck.pSeed.is_null() {
                        return Err(missing("the seed"));
                    }
                    Self::Iv(OutPtr::new(ck.pSeed))
                }
                Algorithm::Ssl3Master | Algorithm::TlsMaster => {
                    let ck: CK_SSL3_MASTER_KEY_DERIVE_PARAMS = parameter.structure()?;
                    Self::Version(OutPtr::new(ck.pVersion))
                }
                Algorithm::Tls12Master => {
                    let ck: CK_TLS12_MASTER_KEY_DERIVE_PARAMS = parameter.structure()?;
                    Self::Version(OutPtr::new(ck.pVersion))
                }
                Algorithm::Tls12ExtendedMaster => {
                    let ck: CK_TLS12_EXTENDED_MASTER_KEY_DERIVE_PARAMS = parameter.structure()?;
                    Self::Version(OutPtr::new(ck.pVersion))
                }
                Algorithm::Ssl3KeyAndMac | Algorithm::TlsKeyAndMac => {
                    let ck: CK_SSL3_KEY_MAT_PARAMS = parameter.structure()?;
                    connection(
                        parameter,
                        ck.pReturnedKeyMaterial,
                        [ck.ulMacSizeInBits, ck.ulKeySizeInBits, ck.ulIVSizeInBits],
                    )?
                }
                Algorithm::Tls12KeyAndMac | Algorithm::Tls12KeySafe => {
                    let ck: CK_TLS12_KEY_MAT_PARAMS = parameter.structure()?;
                    let iv =
                        if parsed.spec.algorithm == Algorithm::Tls12KeySafe { 0 } else { ck.ulIVSizeInBits };
                    connection(
                        parameter,
                        ck.pReturnedKeyMaterial,
                        [ck.ulMacSizeInBits, ck.ulKeySizeInBits, iv],
                    )?
                }
                Algorithm::TlsPrf => {
                    let ck: CK_TLS_PRF_PARAMS = parameter.structure()?;
                    if ck.pOutput.is_null() || ck.pulOutputLen.is_null() {
                        return Err(missing("the output"));
                    }
                    Self::Output(OutBytes::new(ck.pOutput, ck.pulOutputLen))
                }
                _ => Self::Usual,
            })
        }
    }

    /// Reports whether the function's own output gets a key.
    pub(crate) fn returns_key(&self) -> bool {
        !matches!(self, Self::Connection { .. } | Self::Output(_))
    }

    /// Sets the handles of further keys to invalid ones after an error (PKCS#11 3.2, section 6.42). Either all keys
    /// are created or none.
    pub(crate) fn invalidate(&self) -> Result<()> {
        match self {
            Self::Further(outputs) => outputs.iter().try_for_each(|output| output.put(CK_INVALID_HANDLE)),
            _ => Ok(()),
        }
    }

    /// Writes the outputs. `keys` are the keys without the one for the function's own output.
    pub(crate) fn fill(&self, keys: &[CK_OBJECT_HANDLE], written: &[u8]) -> Result<()> {
        match self {
            Self::Usual => Ok(()),
            Self::Further(outputs) => {
                outputs.iter().zip(keys).try_for_each(|(output, handle)| output.put(*handle))
            }
            Self::Version(version) if version.is_null() => Ok(()),
            Self::Version(version) => match written {
                [major, minor, ..] => version.put(CK_VERSION { major: *major, minor: *minor }),
                _ => Ok(()),
            },
            Self::Iv(iv) if iv.is_null() => Ok(()),
            Self::Iv(iv) => iv.put_all(written),
            Self::Connection { out, ivs, macs, keys: ciphers } => {
                let mut handles = keys.iter().copied();
                let mut next = |there: bool| if there { handles.next().unwrap_or(0) } else { 0 };
                let [client_mac, server_mac] = [next(*macs), next(*macs)];
                let [client_key, server_key] = [next(*ciphers), next(*ciphers)];
                out.put(CK_SSL3_KEY_MAT_OUT {
                    hClientMacSecret: client_mac,
                    hServerMacSecret: server_mac,
                    hClientKey: client_key,
                    hServerKey: server_key,
                    pIVClient: ivs[0],
                    pIVServer: ivs[1],
                })?;
                if written.is_empty() {
                    return Ok(());
                }
                let (client, server) = written.split_at(written.len() / 2);
                // SAFETY: `connection` has checked these pointers. The application guarantees memory for the lengths
                // that it asked for.
                let [client_iv, server_iv] = ivs.map(|iv| unsafe { OutPtr::new(iv) });
                client_iv.put_all(client)?;
                server_iv.put_all(server)
            }
            Self::Output(out) => out.fill(written),
        }
    }
}

unsafe fn further(
    parameter: Parameter,
    keys: *const CK_DERIVED_KEY,
    count: CK_ULONG,
) -> Result<ParamOutputs> {
    // SAFETY: guaranteed by the caller of `of`.
    let keys = unsafe { parameter.array(keys, count, strongroom_model::limits::MAX_FURTHER_KEYS)? };
    if keys.iter().any(|key| key.phKey.is_null()) {
        return Err(missing("an additional key's handle"));
    }
    // SAFETY: as above.
    Ok(ParamOutputs::Further(keys.iter().map(|key| unsafe { OutPtr::new(key.phKey) }).collect()))
}

unsafe fn connection(
    parameter: Parameter,
    out: *mut CK_SSL3_KEY_MAT_OUT,
    [mac, key, iv]: [CK_ULONG; 3],
) -> Result<ParamOutputs> {
    // SAFETY: guaranteed by the caller of `of`.
    let given = unsafe { InPtr::new(out.cast_const()).get() };
    let Some(given) = given else {
        return Err(parameter.invalid("takes a pointer for the new keys, not NULL"));
    };
    let ivs = [given.pIVClient, given.pIVServer];
    if iv > 0 && ivs.iter().any(|output| output.is_null()) {
        return Err(missing("an initialization vector"));
    }
    // SAFETY: as above.
    Ok(ParamOutputs::Connection { out: unsafe { OutPtr::new(out) }, ivs, macs: mac > 0, keys: key > 0 })
}

fn missing(what: &str) -> Error {
    Error::new(
        ReturnCode::MECHANISM_PARAM_INVALID,
        format!("the pointer to {what} in the parameters is NULL"),
    )
}
