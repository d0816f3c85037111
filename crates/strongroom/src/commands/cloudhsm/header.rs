//! The C header with AWS CloudHSM's vendor-defined PKCS#11 names, which programs for CloudHSM include.

/// The path of the header in AWS's client, relative to `/opt/cloudhsm`.
pub(super) const PATH: &str = "include/pkcs11/cloudhsm_pkcs11_vendor_defs.h";
/// The content of the header.
pub(super) const TEXT: &str = include_str!("vendor_defs.h");

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use strongroom_model::{AttributeType, Hash, ck, mechanisms_and_aliases};

    use super::*;

    /// Returns the numeric values of the header's macros whose names start with `prefix`.
    fn numbers(prefix: &str) -> BTreeMap<&'static str, u64> {
        let definitions = TEXT.lines().filter_map(|line| line.strip_prefix("#define ")?.split_once(" 0x"));
        definitions
            .filter(|(name, _)| name.starts_with(prefix))
            .map(|(name, rest)| (name, u64::from_str_radix(rest.split("UL").next().unwrap(), 16).unwrap()))
            .collect()
    }

    #[test]
    fn header_has_exactly_the_vendor_mechanisms_of_the_table() {
        let of_table = mechanisms_and_aliases().filter(|spec| spec.name.starts_with("CKM_CLOUDHSM_"));
        assert_eq!(numbers("CKM_CLOUDHSM_"), of_table.map(|spec| (spec.name, spec.kind.0)).collect());
    }

    #[test]
    fn parameter_sets_of_the_header_are_those_of_the_standard() {
        assert!(numbers("CKA_").into_values().eq([AttributeType::PARAMETER_SET.0]));
        assert!(numbers("CKP_").into_values().eq([ck::CKP_ML_DSA_44, ck::CKP_ML_DSA_65, ck::CKP_ML_DSA_87]));
    }

    #[test]
    fn each_kdf_of_the_header_selects_its_hash() {
        let hashes = [
            (1, Hash::Sha1),
            (224, Hash::Sha224),
            (256, Hash::Sha256),
            (384, Hash::Sha384),
            (512, Hash::Sha512),
        ];
        let kdfs = numbers("CKD_");

        assert_eq!(kdfs.len(), hashes.len());
        for (name, hash) in hashes {
            assert_eq!(Hash::from_kdf(kdfs[&*format!("CKD_CLOUDHSM_X963_SHA{name}_KDF")]), Some(hash));
        }
    }
}
