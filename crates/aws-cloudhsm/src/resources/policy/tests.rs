//! Which policies CloudHSM accepts, what they allow, and the messages for the others.

use super::*;

const ARN: &str = "arn:aws:cloudhsm:us-east-1:111111111111:backup/backup-abcdefg2345";

fn allows(policy: &str, action: &SharedAction) -> bool {
    let caller = Caller::new("222222222222".parse().unwrap(), region("us-east-1"), "");
    Policy::read(policy, &caller.region).unwrap().allows(&caller, action, ARN)
}

fn region(name: &str) -> Region {
    name.parse().unwrap()
}

#[test]
fn policy_allows_named_principals_and_actions() {
    let policy = |principal: &str, action: &str| {
        format!(
            r#"{{"Version":"2012-10-17","Statement":[{{"Effect":"Allow","Principal":{principal},"Action":{action}}}]}}"#
        )
    };
    for principal in [
        r#""*""#,
        r#"{"AWS":"222222222222"}"#,
        r#"{"AWS":["333333333333","arn:aws:iam::222222222222:root"]}"#,
        r#"{"AWS":"arn:aws:iam::222222222222:user/ann"}"#,
    ] {
        let policy = policy(principal, r#"["cloudhsm:DescribeBackups"]"#);
        assert!(
            allows(&policy, &SharedAction::Describe) && !allows(&policy, &SharedAction::Restore),
            "{policy}"
        );
    }
    for action in [r#""*""#, r#""cloudhsm:*""#, r#""CloudHSM:CreateCluster""#, r#"["cloudhsm:Restore*"]"#] {
        let policy = policy(r#""*""#, action);
        assert!(allows(&policy, &SharedAction::Restore), "{policy}");
    }
    assert!(!allows(&policy(r#"{"AWS":"333333333333"}"#, r#""*""#), &SharedAction::Describe));
    let of = |resource: &str| {
        format!(
            r#"{{"Statement":{{"Effect":"Allow","Principal":"*","Action":"*","Resource":"{resource}"}}}}"#
        )
    };
    assert!(
        allows(&of(ARN), &SharedAction::Describe)
            && allows(&of("arn:aws:*:backup/*2345"), &SharedAction::Describe)
    );
    assert!(!allows(&of("arn:aws:cloudhsm:us-east-1:111111111111:backup/other"), &SharedAction::Describe));
}

/// Policies of earlier versions can have such principals.
#[test]
fn accounts_of_other_partitions_are_refused_and_never_match() {
    let of = |partition: &str| {
        let arn = format!("arn:{partition}:iam::222222222222:root");
        format!(r#"{{"Statement":{{"Effect":"Allow","Principal":{{"AWS":"{arn}"}},"Action":"*"}}}}"#)
    };
    for (partition, place, is_own) in [
        ("aws", "us-east-1", true),
        ("aws", "us-gov-west-1", false),
        ("aws-us-gov", "us-gov-west-1", true),
        ("aws-us-gov", "us-east-1", false),
    ] {
        let caller = Caller::new("222222222222".parse().unwrap(), region(place), "");
        let policy = Policy::read(&of(partition), &caller.region).unwrap();
        let is_allowed = policy.allows(&caller, &SharedAction::Describe, ARN);
        let is_accepted = policy.check_principals(&caller.region).is_ok();
        assert_eq!((is_allowed, is_accepted), (is_own, is_own), "{partition} {place}");
    }
}

#[test]
fn malformed_policy_is_refused() {
    for (policy, why) in [
        ("", "can't be read"),
        ("{}", "can't be read"),
        (r#"{"Statement":[]}"#, "no Statement"),
        (r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"*"}}"#, "use Allow"),
        (r#"{"Statement":{"Effect":"Allow","Principal":"222222222222","Action":"*"}}"#, "Principal"),
        (r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"me"},"Action":"*"}}"#, "Principal"),
        (r#"{"Statement":{"Effect":"Allow","Principal":{"Service":"x"},"Action":"*"}}"#, "Principal"),
        (r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject"}}"#, "action of CloudHSM"),
        (r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":[]}}"#, "empty"),
        (r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"*","Condition":{}}}"#, "can't be read"),
    ] {
        let error = Policy::read(policy, &region("us-east-1")).unwrap_err();
        assert!(error.message.contains(why), "{policy}: {error}");
    }
}

/// Returns a policy with one statement that has these elements.
fn with_elements(elements: &str) -> String {
    format!(r#"{{"Statement":{{{elements}}}}}"#)
}

/// Returns a policy with one `Allow` statement. `more` is empty, or starts with a comma.
fn allowing(principal: &str, action: &str, more: &str) -> String {
    with_elements(&format!(r#""Effect":"Allow","Principal":{principal},"Action":{action}{more}"#))
}

/// Returns whether a policy lets the user `bob` of account 222222222222 describe and restore the backup.
fn effect(policy: &str) -> (bool, bool) {
    let mut bob = Caller::new("222222222222".parse().unwrap(), region("us-east-1"), "");
    bob.identity = Some("user/bob".to_owned().try_into().unwrap());

    let parsed = Policy::read(policy, &bob.region).unwrap_or_else(|error| panic!("{policy}: {error}"));
    (parsed.allows(&bob, &SharedAction::Describe, ARN), parsed.allows(&bob, &SharedAction::Restore, ARN))
}

/// Returns the message with which `PutResourcePolicy` rejects a policy.
fn rejection(policy: &str) -> String {
    let region = region("us-east-1");
    let error =
        Policy::read(policy, &region).and_then(|parsed| parsed.check_principals(&region)).expect_err(policy);

    assert_eq!((error.status, error.name), (400, "CloudHsmInvalidRequestException"), "{policy}");
    error.message
}

const ANY: &str = r#""*""#;
const OPEN: &str = r#"{"Effect":"Allow","Principal":"*","Action":"*"}"#;
const BOTH: (bool, bool) = (true, true);
const NEITHER: (bool, bool) = (false, false);

#[test]
fn any_user_or_role_stands_for_its_account() {
    for (principal, expected) in [
        (r#"{"AWS":"*"}"#, BOTH),
        (r#"{"AWS":["333333333333","*"]}"#, BOTH),
        (r#"{"AWS":"arn:aws:iam::222222222222:user/ann"}"#, BOTH),
        (r#"{"AWS":"arn:aws:iam::222222222222:role/team/app"}"#, BOTH),
        (r#"{"AWS":"arn:aws:sts::222222222222:assumed-role/app/session"}"#, BOTH),
        (r#"{"AWS":"arn:aws:sts::222222222222:federated-user/ann"}"#, BOTH),
        (r#"{"AWS":"333333333333","AWS":"222222222222"}"#, BOTH),
        (r#"{"AWS":"arn:aws:iam::333333333333:user/bob"}"#, NEITHER),
        // Only a stored policy can have the next three principals.
        (r#"{"AWS":"arn:aws:iam::222222222222:user/a*"}"#, BOTH),
        (r#"{"AWS":"arn:aws:iam::333333333333:user/*"}"#, NEITHER),
        (r#"{"AWS":"arn:aws-cn:iam::222222222222:root"}"#, NEITHER),
    ] {
        assert_eq!(effect(&allowing(principal, ANY, "")), expected, "{principal}");
    }
}

#[test]
fn actions_are_patterns_in_any_case() {
    for (action, expected) in [
        (r#""CLOUDHSM:describebackups""#, (true, false)),
        (r#""cloudhsm:Describe?ackups""#, (true, false)),
        (r#""cloudhsm:CreateCluster""#, (false, true)),
        (r#""cloudhsm:RestoreBackup""#, (false, true)),
        (r#""cloudhsm:*Backup*""#, BOTH),
        (r#"["cloudhsm:Nonsense","*"]"#, BOTH),
        (r#""cloudhsm:Describe""#, NEITHER),
        (r#""cloudhsm:""#, NEITHER),
    ] {
        assert_eq!(effect(&allowing(ANY, action, "")), expected, "{action}");
    }
}

#[test]
fn missing_resource_means_all_and_empty_list_means_none() {
    for (resource, expected) in [
        ("", BOTH),
        (r#","Resource":null"#, BOTH),
        (r#","Resource":["other","*2345"]"#, BOTH),
        (r#","Resource":"arn:*:backup/backup-abcdefg234?""#, BOTH),
        (r#","Resource":[]"#, NEITHER),
        (r#","Resource":"""#, NEITHER),
        (r#","Resource":"ARN:*""#, NEITHER),
        (r#","Resource":"arn:${*}""#, NEITHER),
    ] {
        assert_eq!(effect(&allowing(ANY, ANY, resource)), expected, "{resource}");
    }
}

#[test]
fn unusual_documents_are_accepted() {
    let describe = r#"{"Sid":"a","Effect":"Allow","Principal":"*","Action":"cloudhsm:DescribeBackups"}"#;
    let for_others = r#"{"Sid":"a","Effect":"Allow","Principal":{"AWS":"333333333333"},"Action":"*"}"#;

    for (policy, expected) in [
        (format!(r#"{{"Version":"1999","Id":"x","Statement":{OPEN}}}"#), BOTH),
        (format!(r#"{{"Version":null,"Id":null,"Statement":[{OPEN}]}}"#), BOTH),
        (format!(r#"{{"Statement":[{for_others},{describe}]}}"#), (true, false)),
        (allowing(ANY, ANY, r#","Sid":null"#), BOTH),
        // Serde also reads a structure from a list of its fields' values.
        (format!("[null,null,{OPEN}]"), BOTH),
        (r#"{"Statement":["a","Allow","*","*"]}"#.to_owned(), BOTH),
    ] {
        assert_eq!(effect(&policy), expected, "{policy}");
    }
}

#[test]
fn unreadable_document_is_rejected_with_its_position() {
    for (policy, expected) in [
        ("{", "EOF while parsing an object at line 1 column 1"),
        ("{}", "missing field `Statement` at line 1 column 2"),
        ("7", "invalid type: integer `7`, expected struct Policy at line 1 column 1"),
        ("[]", "invalid length 2, expected struct Policy with 3 elements at line 1 column 2"),
        (r#"{"Version":1}"#, "invalid type: integer `1`, expected a string at line 1 column 12"),
        (r#"{"Id":"a","Id":"a"}"#, "duplicate field `Id` at line 1 column 14"),
        (r#"{"a":1}"#, "unknown field `a`, expected one of `Version`, `Id`, `Statement` at line 1 column 4"),
    ] {
        assert_eq!(rejection(policy), format!("the policy can't be read: {expected}"));
    }
}

#[test]
fn statement_with_other_elements_is_unreadable() {
    for policy in [
        r#"{"Statement":null}"#.to_owned(),
        with_elements(r#""Principal":"*","Action":"*""#),
        with_elements(r#""Effect":"Allow","Action":"*""#),
        with_elements(r#""Effect":"Allow","Principal":"*""#),
        with_elements(r#""Effect":"Allow","Principal":"*","NotAction":"cloudhsm:CreateCluster""#),
        with_elements(r#""Effect":"Deny","NotPrincipal":"*","Action":"*""#),
        allowing(ANY, "null", ""),
        allowing(ANY, "[1]", ""),
        allowing(ANY, ANY, r#","NotResource":"a""#),
        allowing(ANY, ANY, r#","Condition":{"Bool":{"aws:SecureTransport":"true"}}"#),
        allowing(ANY, ANY, r#","Condition":null"#),
        allowing(ANY, ANY, r#","Action":"*""#),
        allowing(ANY, ANY, r#","Resource":1"#),
        // The structure of all statements is checked before the content of any.
        r#"{"Statement":[{"Effect":"Deny","Principal":"*","Action":"*"},{}]}"#.to_owned(),
    ] {
        let expected = format!(
            "the policy can't be read: data did not match any variant of untagged enum OneOrMore at line 1 column {}",
            policy.len()
        );
        assert_eq!(rejection(&policy), expected, "{policy}");
    }
}

#[test]
fn principal_must_select_only_accounts() {
    let expected = r#"the policy's Principal must select accounts: use "*", or {"AWS": ...} with account numbers or IAM ARNs"#;

    for principal in [
        "null",
        "{}",
        r#"["*"]"#,
        r#""222222222222""#,
        r#"{"AWS":[]}"#,
        r#"{"AWS":222222222222}"#,
        r#"{"AWS":[["*"]]}"#,
        r#"{"AWS":["222222222222","me"]}"#,
        r#"{"AWS":"arn:aws:iam::222222222222:group/team"}"#,
        r#"{"aws":"*"}"#,
        r#"{"Service":"*"}"#,
        r#"{"AWS":"*","Service":"s3.amazonaws.com"}"#,
        r#"{"AWS":"*","Service":[]}"#,
    ] {
        assert_eq!(rejection(&allowing(principal, ANY, "")), expected, "{principal}");
    }
}

#[test]
fn first_violated_restriction_is_reported() {
    let foreign = r#"{"AWS":"arn:aws-cn:iam::222222222222:root"}"#;
    let not_cloudhsm = |action: &str| {
        format!(
            r#"the policy's Action "{action}" isn't an action of CloudHSM: use one such as cloudhsm:DescribeBackups"#
        )
    };
    let not_allow =
        |effect: &str| format!(r#"the policy has Effect "{effect}": use Allow, the only possible one"#);
    let empty_action = "the policy's Action is empty: add the actions to allow";
    let two_statements = r#"{"Statement":[{"Effect":"Allow","Principal":"*","Action":[]},
        {"Effect":"Deny","Principal":"*","Action":"*"}]}"#;

    for (policy, expected) in [
        (r#"{"Statement":[]}"#, "the policy has no Statement: add one with what it allows"),
        (&with_elements(r#""Effect":"Deny","Principal":{},"Action":[]"#), &not_allow("Deny")),
        (&with_elements(r#""Effect":"allow","Principal":"*","Action":"*""#), &not_allow("allow")),
        (&allowing(ANY, r#"["*","S3:Get*","kms:*"]"#, ""), &not_cloudhsm("S3:Get*")),
        (&allowing(ANY, r#""cloud*""#, ""), &not_cloudhsm("cloud*")),
        (&allowing(foreign, "[]", ""), empty_action),
        (two_statements, empty_action),
        (
            &allowing("{}", r#""s3:*""#, ""),
            r#"the policy's Principal must select accounts: use "*", or {"AWS": ...} with account numbers or IAM ARNs"#,
        ),
        (
            &allowing(foreign, ANY, ""),
            "the policy has an invalid Principal: \"arn:aws-cn:iam::222222222222:root\" isn't in the partition of \
             us-east-1: use an ARN that begins with arn:aws",
        ),
        (
            &allowing(r#"{"AWS":["*","arn:aws:iam::222222222222:user/*"]}"#, ANY, ""),
            "the policy has an invalid Principal: \"arn:aws:iam::222222222222:user/*\" has a wildcard, which the ARN \
             of a principal can't have: name the account, and add a condition ArnLike for aws:PrincipalArn",
        ),
    ] {
        assert_eq!(rejection(policy), expected, "{policy}");
    }
}
