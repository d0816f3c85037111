//! The length limits and patterns that the API's model sets for strings.

use strongroom_aws::tags::{TAG_CHARACTERS, TAG_PATTERN};
use strongroom_aws::{MAX_TEXT, Text, texts};

texts! {
    CLUSTER_ID = Text::like("cluster-[2-7a-zA-Z]{11,16}", "cluster- and 11 to 16 of the characters 2-7, a-z and A-Z");
    HSM_ID = Text::like("hsm-[2-7a-zA-Z]{11,16}", "hsm- and 11 to 16 of the characters 2-7, a-z and A-Z");
    BACKUP_ID = Text::like("backup-[2-7a-zA-Z]{11,16}", "backup- and 11 to 16 of the characters 2-7, a-z and A-Z");
    BACKUP_ARN = Text::like(
        "(arn:aws(-(us-gov))?:cloudhsm:([a-z]{2}(-(gov|isob|iso))?-(east|west|north|south|central){1,2}-[0-9]{1}):[0-9]{12}:backup/)?backup-[2-7a-zA-Z]{11,16}",
        "a backup's ARN, arn:aws:cloudhsm:REGION:ACCOUNT:backup/backup-..., or its id alone, backup- and 11 to 16 of the characters 2-7, a-z and A-Z",
    );
    CLOUDHSM_ARN = Text::like(
        "arn:aws(-(us-gov))?:cloudhsm:([a-z]{2}(-(gov|isob|iso))?-(east|west|north|south|central){1,2}-[0-9]{1}):[0-9]{12}:(backup/backup|cluster/cluster|hsm/hsm)-[2-7a-zA-Z]{11,16}",
        "an ARN such as arn:aws:cloudhsm:us-east-1:123456789012:backup/backup-abcdefg2345",
    );
    RESOURCE_ID = Text::like(
        "(?:cluster|backup)-[2-7a-zA-Z]{11,16}",
        "the id of a cluster or a backup, not an ARN: cluster- or backup-, and 11 to 16 of the characters 2-7, a-z and A-Z",
    );
    ENI_ID = Text::like("eni-[0-9a-fA-F]{8,17}", "eni- and 8 to 17 hexadecimal digits");
    SUBNET_ID = Text::like("subnet-[0-9a-fA-F]{8,17}", "subnet- and 8 to 17 hexadecimal digits");
    REGION = Text::like("[a-z]{2}(-(gov))?-(east|west|north|south|central){1,2}-[0-9]", "a region with CloudHSM, such as us-east-1");
    EXTERNAL_AZ = Text::like(
        "[a-z]{2}(-(gov))?-(east|west|north|south|central){1,2}-[0-9][a-z]",
        "an availability zone, such as us-east-1a",
    );
    IP_ADDRESS = Text::like(
        "[0-9]{1,3}\\.[0-9]{1,3}\\.[0-9]{1,3}\\.[0-9]{1,3}",
        "an IPv4 address in four numbers, such as 127.0.1.2",
    );
    CERT = Text::like(
        "[a-zA-Z0-9+-/=\\s]*",
        "a certificate in PEM, which has letters, digits, white space and the characters + , - . / and = only",
    );
    TAG_KEY = Text::new(1, 128, Some(TAG_PATTERN), TAG_CHARACTERS);
    TAG_VALUE = Text::new(0, 256, Some(TAG_PATTERN), TAG_CHARACTERS);
    RESOURCE_POLICY = Text::new(1, MAX_TEXT, None, "a policy");
    /// A value in a filter. The published model sets no limit for these values.
    FILTER_VALUE = Text::new(0, MAX_TEXT, None, "a text");
    /// A pagination token. The limit is raised from the published model's 256 characters, which is too short
    /// for a token that contains a tag key of maximum length.
    NEXT_TOKEN = Text::new(0, 1024, None, "a token");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_anchored() {
        assert_eq!(CLUSTER_ID.violation("cluster-abcdefg2345"), None);
        assert!(strongroom_model::is_managed_cluster("cluster-abcdefg2345"));
        for bad in [
            "cluster-abcdefg2345\n",
            " cluster-abcdefg2345",
            "cluster-abcdefg2340",
            "cluster-abc",
            "Cluster-abcdefg2345",
        ] {
            assert!(CLUSTER_ID.violation(bad).is_some(), "{bad:?}");
            assert!(!strongroom_model::is_managed_cluster(bad), "{bad:?}");
        }
        assert_eq!(TAG_VALUE.violation("Zürich 名 1_.:/=+-@"), None);
        assert!(TAG_VALUE.violation("a#b").is_some());
        assert!(
            TAG_KEY.violation("").is_some()
                && TAG_KEY.violation(&"é".repeat(128)).is_none()
                && TAG_KEY.violation(&"é".repeat(129)).is_some()
        );
    }
}
