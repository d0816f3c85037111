//! The stored form of a record: a byte for the format, then the JSON that [`super::records`] derives.

use serde::Serialize;
use serde::de::DeserializeOwned;
use strongroom_aws::Exception;

use crate::errors;

const FORMAT: u8 = 1;

/// Encodes a record.
pub(super) fn encode(record: &impl Serialize) -> Result<Vec<u8>, Exception> {
    let mut value = vec![FORMAT];
    serde_json::to_writer(&mut value, record)
        .map_err(|error| errors::internal(format!("a record can't be encoded: {error}")))?;
    Ok(value)
}

/// Decodes a record; `None` if it isn't one, or has another format.
pub(super) fn decode<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    let (&FORMAT, json) = value.split_first()? else { return None };
    serde_json::from_slice(json).ok()
}

#[cfg(test)]
mod tests {
    use super::super::records::{BackupNotes, ClusterRecord};
    use super::*;

    /// As Strongroom 0.1 wrote it; so does this version.
    const CLUSTER: &str = concat!(
        r#"{"owner":{"account":"111111111111","region":"us-east-1"},"id":"cluster-nfuhuxdxnt7","created":1797852882679,"#,
        r#""kind":{"hsm":"hsm2m.medium","mode":"FIPS"},"network":"IPV4","retention":"379","#,
        r#""subnets":{"us-east-1a":"subnet-0123456789abcdef0","us-east-1b":"subnet-0123456789abcdef1"},"#,
        r#""vpc":"vpc-c391a112eee724ce8","security_group":"sg-ef10c0e427886fc8f","source_backup":"backup-moauicvgo5lwizrb","#,
        r#""state":"MODIFY_IN_PROGRESS","until":1797852884689,"hsms":[{"id":"hsm-ajzsbmnjc22","zone":"us-east-1a","#,
        r#""subnet":"subnet-0123456789abcdef0","eni":"eni-809dc7909e81f26c9","address":"127.209.40.10","node":3,"#,
        r#""state":"DEGRADED","until":5,"message":"why"}],"tags":{"team":"payments"},"certificate":"PEM","#,
        r#""target":"hsm1.medium","rollback":["hsm2m.medium",1797852884690]}"#
    );
    const NOTES: &str = r#"{"tags":{"kept":"for ever"},"policy":"{\"Version\": \"2012-10-17\"}"}"#;

    fn value(format: u8, json: &str) -> Vec<u8> {
        [&[format], json.as_bytes()].concat()
    }

    #[test]
    fn records_are_read_and_written_as_they_always_were() {
        let cluster: ClusterRecord = decode(&value(1, CLUSTER)).unwrap();
        let written = encode(&cluster).unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), format!("\u{1}{CLUSTER}"));
        let notes: BackupNotes = decode(&value(1, NOTES)).unwrap();
        assert_eq!(encode(&notes).unwrap(), value(1, NOTES));

        // With several machines, an HSM has one more member.
        let placed = value(1, &CLUSTER.replace(r#""why""#, r#""why","machine":"0102""#));
        assert_eq!(encode(&decode::<ClusterRecord>(&placed).unwrap()).unwrap(), placed);

        let unknown = CLUSTER.replace("MODIFY_IN_PROGRESS", "ASLEEP");
        for bad in [value(2, CLUSTER), value(1, &unknown), value(1, NOTES), Vec::new()] {
            assert!(decode::<ClusterRecord>(&bad).is_none());
        }
    }
}
