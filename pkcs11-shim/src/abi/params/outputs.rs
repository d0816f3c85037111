//! Writes the results that a mechanism returns through pointers in its parameters: protocol versions, IVs,
//! the handles of additional keys, and derived data.

use cryptoki_sys::*;
use strongroom_model::{Algorithm, Error, KeyType, Result, ReturnCode, limits};

use super::tls::to_ssl3_key_material;
use super::{Parameter, ParsedMechanism};
use crate::abi::{InPtr, OutBytes, OutPtr};

/// The output pointers in the parameters of a mechanism that generates or derives keys.
pub(crate) enum ParamOutputs {
    /// The parameters have no outputs. The function's `phKey` argument receives the only result.
    None,
    /// The handles of the additional keys of an SP 800-108 derivation.
    AdditionalKeys(Vec<OutPtr<CK_OBJECT_HANDLE>>),
    /// The protocol version from a TLS premaster secret. The pointer may be null.
    Version(OutPtr<CK_VERSION>),
    /// The IV that a password-based mechanism derives along with its key, or the seed of generated domain
    /// parameters. The pointer for the IV may be null.
    IvOrSeed(OutPtr<u8>),
    /// The keys and IVs of a TLS connection.
    KeyMaterial(KeyMaterialOutput),
    /// The output of the TLS PRF.
    Data(OutBytes),
}

/// The application's `CK_SSL3_KEY_MAT_OUT`, and which of its key handles the derivation fills in.
pub(crate) struct KeyMaterialOutput {
    structure: OutPtr<CK_SSL3_KEY_MAT_OUT>,
    client_iv: *mut u8,
    server_iv: *mut u8,
    has_mac_keys: bool,
    has_cipher_keys: bool,
}

impl ParamOutputs {
    /// Locates the outputs in a mechanism's parameters.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_PARAM_INVALID` if the pointer to a required output is null.
    ///
    /// # Safety
    ///
    /// `ck` must meet the requirements of [`super::parse`], and `parsed` must be its result for `ck`. Each
    /// output pointer in the parameters must be null, or writable for as long as the result lives.
    pub(crate) unsafe fn find(ck: CK_MECHANISM, parsed: &ParsedMechanism) -> Result<Self> {
        let parameter = Parameter::new(ck);
        let algorithm = parsed.spec.algorithm;

        // SAFETY: Each arm reads the parameter as the structure that `parse` has accepted for the algorithm.
        // The caller guarantees that the structure is readable, and that its output pointers are null or
        // writable.
        unsafe {
            match algorithm {
                // The size check excludes AWS CloudHSM's structure, which has no additional keys.
                Algorithm::KbkdfCounter | Algorithm::KbkdfDoublePipeline
                    if parameter.has_size_of::<CK_SP800_108_KDF_PARAMS>() =>
                {
                    let ck: CK_SP800_108_KDF_PARAMS = parameter.structure()?;
                    Self::additional_keys(parameter, ck.pAdditionalDerivedKeys, ck.ulAdditionalDerivedKeys)
                }
                Algorithm::KbkdfFeedback => {
                    let ck: CK_SP800_108_FEEDBACK_KDF_PARAMS = parameter.structure()?;
                    Self::additional_keys(parameter, ck.pAdditionalDerivedKeys, ck.ulAdditionalDerivedKeys)
                }
                // Of the PKCS#12 mechanisms, only those that derive a DES key also derive an IV.
                Algorithm::Pkcs12Pbe
                    if matches!(parsed.spec.key_type, Some(KeyType::Des2 | KeyType::Des3)) =>
                {
                    let ck: CK_PBE_PARAMS = parameter.structure()?;
                    Ok(Self::IvOrSeed(OutPtr::new(ck.pInitVector)))
                }
                Algorithm::SeededParameterGen => {
                    let ck: CK_DSA_PARAMETER_GEN_PARAM = parameter.structure()?;
                    if ck.pSeed.is_null() {
                        return Err(null_output("the seed"));
                    }
                    Ok(Self::IvOrSeed(OutPtr::new(ck.pSeed)))
                }
                Algorithm::Ssl3Master | Algorithm::TlsMaster => {
                    let ck: CK_SSL3_MASTER_KEY_DERIVE_PARAMS = parameter.structure()?;
                    Ok(Self::Version(OutPtr::new(ck.pVersion)))
                }
                Algorithm::Tls12Master => {
                    let ck: CK_TLS12_MASTER_KEY_DERIVE_PARAMS = parameter.structure()?;
                    Ok(Self::Version(OutPtr::new(ck.pVersion)))
                }
                Algorithm::Tls12ExtendedMaster => {
                    let ck: CK_TLS12_EXTENDED_MASTER_KEY_DERIVE_PARAMS = parameter.structure()?;
                    Ok(Self::Version(OutPtr::new(ck.pVersion)))
                }
                Algorithm::Ssl3KeyAndMac | Algorithm::TlsKeyAndMac => {
                    Self::key_material(parameter, parameter.structure()?)
                }
                Algorithm::Tls12KeyAndMac | Algorithm::Tls12KeySafe => {
                    Self::key_material(parameter, to_ssl3_key_material(parameter.structure()?, algorithm))
                }
                Algorithm::TlsPrf => {
                    let ck: CK_TLS_PRF_PARAMS = parameter.structure()?;
                    if ck.pOutput.is_null() || ck.pulOutputLen.is_null() {
                        return Err(null_output("the output"));
                    }
                    Ok(Self::Data(OutBytes::new(ck.pOutput, ck.pulOutputLen)))
                }
                _ => Ok(Self::None),
            }
        }
    }

    /// Locates the outputs for the handles of additional derived keys.
    ///
    /// # Safety
    ///
    /// `keys` must be null or point to `count` readable entries, and each entry's `phKey` must be null or
    /// writable.
    unsafe fn additional_keys(
        parameter: Parameter,
        keys: *const CK_DERIVED_KEY,
        count: CK_ULONG,
    ) -> Result<Self> {
        // SAFETY: The caller guarantees that `keys` is null or has `count` readable entries.
        let keys = unsafe { parameter.array(keys, count, limits::MAX_FURTHER_KEYS)? };
        if keys.iter().any(|key| key.phKey.is_null()) {
            return Err(null_output("an additional key's handle"));
        }

        // SAFETY: The caller guarantees that each entry's `phKey` is writable.
        let outputs = keys.iter().map(|key| unsafe { OutPtr::new(key.phKey) }).collect();
        Ok(Self::AdditionalKeys(outputs))
    }

    /// Locates the outputs for the keys and IVs of a TLS connection.
    ///
    /// # Safety
    ///
    /// `ck.pReturnedKeyMaterial` must be null, or be readable and writable. The IV pointers in it must be
    /// null or writable for `ck.ulIVSizeInBits` bits.
    unsafe fn key_material(parameter: Parameter, ck: CK_SSL3_KEY_MAT_PARAMS) -> Result<Self> {
        // SAFETY: The caller guarantees that `pReturnedKeyMaterial` is null or readable.
        let Some(output) = unsafe { InPtr::new(ck.pReturnedKeyMaterial.cast_const()) }.get() else {
            return Err(parameter.invalid("takes a pointer for the new keys, not NULL"));
        };
        if ck.ulIVSizeInBits > 0 && (output.pIVClient.is_null() || output.pIVServer.is_null()) {
            return Err(null_output("an initialization vector"));
        }

        Ok(Self::KeyMaterial(KeyMaterialOutput {
            // SAFETY: The caller guarantees that `pReturnedKeyMaterial` is writable.
            structure: unsafe { OutPtr::new(ck.pReturnedKeyMaterial) },
            client_iv: output.pIVClient,
            server_iv: output.pIVServer,
            has_mac_keys: ck.ulMacSizeInBits > 0,
            has_cipher_keys: ck.ulKeySizeInBits > 0,
        }))
    }

    /// Returns whether the mechanism returns a key through the function's `phKey` argument.
    pub(crate) fn returns_key(&self) -> bool {
        !matches!(self, Self::KeyMaterial(_) | Self::Data(_))
    }

    /// Sets the handles of all additional keys to `CK_INVALID_HANDLE` after an error (PKCS#11 3.2, section
    /// 6.42). A derivation creates either all of its keys or none.
    pub(crate) fn invalidate_additional_keys(&self) -> Result<()> {
        if let Self::AdditionalKeys(outputs) = self {
            for output in outputs {
                output.put(CK_INVALID_HANDLE)?;
            }
        }
        Ok(())
    }

    /// Writes the outputs. `keys` are the created keys, without the one that the function's `phKey` argument
    /// receives. `data` is the version, IV, seed or derived data from the node's response.
    pub(crate) fn fill(&self, keys: &[CK_OBJECT_HANDLE], data: &[u8]) -> Result<()> {
        match self {
            Self::None => Ok(()),
            Self::AdditionalKeys(outputs) => {
                outputs.iter().zip(keys).try_for_each(|(output, handle)| output.put(*handle))
            }
            Self::Version(output) => match *data {
                [major, minor, ..] if !output.is_null() => output.put(CK_VERSION { major, minor }),
                _ => Ok(()),
            },
            Self::IvOrSeed(output) if output.is_null() => Ok(()),
            Self::IvOrSeed(output) => output.put_all(data),
            Self::KeyMaterial(output) => output.fill(keys, data),
            Self::Data(output) => output.fill(data),
        }
    }
}

impl KeyMaterialOutput {
    /// Writes the handles and the IVs. `keys` lists the MAC keys and then the cipher keys, and `ivs` is both
    /// IVs concatenated. In each pair, the client's value comes first.
    fn fill(&self, keys: &[CK_OBJECT_HANDLE], ivs: &[u8]) -> Result<()> {
        let mut keys = keys.iter().copied();
        let [client_mac, server_mac] = take_client_and_server(&mut keys, self.has_mac_keys);
        let [client_key, server_key] = take_client_and_server(&mut keys, self.has_cipher_keys);
        self.structure.put(CK_SSL3_KEY_MAT_OUT {
            hClientMacSecret: client_mac,
            hServerMacSecret: server_mac,
            hClientKey: client_key,
            hServerKey: server_key,
            pIVClient: self.client_iv,
            pIVServer: self.server_iv,
        })?;

        if ivs.is_empty() {
            return Ok(());
        }
        let (client_iv, server_iv) = ivs.split_at(ivs.len() / 2);
        // SAFETY: `ParamOutputs::find` requires both IV pointers to be writable for the IV size that the
        // application has requested, and the node returns IVs of that size.
        unsafe {
            OutPtr::new(self.client_iv).put_all(client_iv)?;
            OutPtr::new(self.server_iv).put_all(server_iv)
        }
    }
}

/// Takes the client's and the server's handle from `keys`. Returns two invalid handles, and takes nothing, if
/// the derivation has created no such pair.
fn take_client_and_server(
    keys: &mut impl Iterator<Item = CK_OBJECT_HANDLE>,
    exists: bool,
) -> [CK_OBJECT_HANDLE; 2] {
    if !exists {
        return [CK_INVALID_HANDLE; 2];
    }
    std::array::from_fn(|_| keys.next().unwrap_or(CK_INVALID_HANDLE))
}

fn null_output(output: &str) -> Error {
    Error::new(
        ReturnCode::MECHANISM_PARAM_INVALID,
        format!("the pointer to {output} in the parameters is NULL"),
    )
}
