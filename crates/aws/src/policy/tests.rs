//! Decisions that AWS documents, in tables.

use super::*;

fn region() -> Region {
    "us-east-1".parse().unwrap()
}

fn caller(account: &str, identity: Option<&str>) -> Caller {
    let mut caller = Caller::new(account.parse().unwrap(), region(), "");
    caller.identity = identity.map(|name| name.to_owned().try_into().unwrap());
    caller
}

fn decide(statements: &str, caller: &Caller, action: &str) -> Decision {
    let policy = format!(r#"{{"Version":"2012-10-17","Statement":{statements}}}"#);
    let policy = Policy::read(&policy, &caller.region).unwrap();
    let context = |key: &str| match key {
        "kms:encryptioncontext:shop" => Some(vec!["north".to_owned()]),
        "kms:keyspec" => Some(vec!["RSA_2048".to_owned()]),
        "aws:calledvia" => Some(Vec::new()),
        "kms:picture" => Some(vec!["Binary".to_owned()]),
        "aws:tagkeys" => Some(vec!["a".to_owned(), "b".to_owned()]),
        "kms:window" => Some(vec!["7".to_owned()]),
        "aws:sourceip" => Some(vec!["10.1.2.3".to_owned()]),
        "aws:vpcsourceip" => Some(vec!["2001:db8::1".to_owned()]),
        "aws:sourcearn" => Some(vec!["arn:aws:sns:us-east-1:111111111111:topic".to_owned()]),
        "aws:securetransport" => Some(vec!["true".to_owned()]),
        "aws:username" => Some(vec!["ann".to_owned()]),
        "aws:currenttime" => Some(vec!["2026-11-22T03:40:59Z".to_owned()]),
        "kms:owner" => Some(vec!["team/ann".to_owned()]),
        _ => None,
    };
    policy.decide(&AccessRequest {
        caller,
        action,
        resource: "arn:aws:kms:us-east-1:1:key/k",
        context: &context,
    })
}

#[test]
fn statement_matches_its_principals() {
    let statement = |effect: &str, principal: &str| {
        format!(r#"{{"Effect":"{effect}","Principal":{principal},"Action":"kms:*","Resource":"*"}}"#)
    };
    let (ann, app) = (Some("user/ann"), Some("role/app"));
    for (principal, identity, is_included) in [
        (r#""*""#, ann, true),
        (r#"{"AWS":"*"}"#, None, true),
        (r#"{"AWS":"111111111111"}"#, ann, true),
        (r#"{"AWS":"222222222222"}"#, ann, false),
        (r#"{"AWS":["222222222222","arn:aws:iam::111111111111:root"]}"#, ann, true),
        (r#"{"AWS":"arn:aws:iam::111111111111:user/ann"}"#, ann, true),
        (r#"{"AWS":"arn:aws:iam::111111111111:user/ann"}"#, app, false),
        (r#"{"AWS":"arn:aws:sts::111111111111:assumed-role/app/session"}"#, app, true),
        (r#"{"Service":"s3.amazonaws.com"}"#, ann, false),
    ] {
        let decision =
            decide(&statement("Allow", principal), &caller("111111111111", identity), "kms:Encrypt");
        assert_eq!(decision == Decision::Allowed, is_included, "{principal} {identity:?}");
    }
    // A caller without a name has every permission of the account, so what is denied to one user isn't denied
    // to it.
    let ann = r#"{"AWS":"arn:aws:iam::111111111111:user/ann"}"#;
    let nameless = caller("111111111111", None);
    assert_eq!(decide(&statement("Allow", ann), &nameless, "kms:Encrypt"), Decision::Allowed);
    assert_eq!(decide(&statement("Deny", ann), &nameless, "kms:Encrypt"), Decision::Undecided);
}

#[test]
fn one_value_is_a_list_of_one() {
    for (json, all) in
        [(r#""a""#, &["a"][..]), (r#"["a"]"#, &["a"]), (r#"["a","b"]"#, &["a", "b"]), ("[]", &[])]
    {
        assert_eq!(serde_json::from_str::<OneOrMore<String>>(json).unwrap().into_vec(), all, "{json}");
    }
}

#[test]
fn denials_win_and_lists_can_be_negated() {
    let statements = r#"[{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"},
        {"Effect":"Deny","Principal":"*","NotAction":["KMS:encrypt","kms:Des?ribe*"],"Resource":"*"}]"#;
    let ann = caller("111111111111", Some("user/ann"));
    assert_eq!(decide(statements, &ann, "kms:Encrypt"), Decision::Allowed);
    assert_eq!(decide(statements, &ann, "kms:DescribeKey"), Decision::Allowed);
    assert_eq!(decide(statements, &ann, "kms:Decrypt"), Decision::Denied);
}

#[test]
fn condition_operators_are_evaluated() {
    let ann = caller("111111111111", Some("user/ann"));
    for (condition, holds) in [
        (r#"{"StringEquals":{"kms:EncryptionContext:Shop":"north"}}"#, true),
        (r#"{"StringEquals":{"KMS:EncryptionContext:Shop":["south","north"]}}"#, true),
        (r#"{"StringEquals":{"kms:EncryptionContext:sHOP":"north"}}"#, true),
        (r#"{"StringEquals":{"kms:EncryptionContext:Shop":"North"}}"#, false),
        (r#"{"BinaryEquals":{"kms:Picture":"QmluYXJ5"}}"#, true),
        (r#"{"BinaryEquals":{"kms:Picture":"Binary"}}"#, false),
        (r#"{"Null":{"aws:CalledVia":"true"}}"#, true),
        (r#"{"StringNotEquals":{"aws:CalledVia":"x"}}"#, true),
        (r#"{"StringNotEquals":{"kms:EncryptionContext:Shop":["south","north"]}}"#, false),
        (r#"{"StringNotEquals":{"kms:Missing":"x"}}"#, true),
        (r#"{"StringEqualsIfExists":{"kms:Missing":"x"}}"#, true),
        (
            r#"{"StringLike":{"kms:KeySpec":"RSA_*"},"StringEqualsIgnoreCase":{"kms:KeySpec":"rsa_2048"}}"#,
            true,
        ),
        (r#"{"Null":{"kms:Missing":"true","kms:KeySpec":false}}"#, true),
        (r#"{"ForAllValues:StringEquals":{"aws:TagKeys":["a","b","c"]}}"#, true),
        (r#"{"ForAllValues:StringEquals":{"aws:TagKeys":["a"]}}"#, false),
        (r#"{"ForAnyValue:StringEquals":{"aws:TagKeys":["a"]}}"#, true),
        (r#"{"ForAnyValue:StringEquals":{"kms:Missing":["a"]}}"#, false),
        (r#"{"NumericLessThanEquals":{"kms:Window":"7"},"NumericGreaterThan":{"kms:Window":6}}"#, true),
        (r#"{"IpAddress":{"aws:SourceIp":["192.168.0.0/16","10.0.0.0/8"]}}"#, true),
        (r#"{"NotIpAddress":{"aws:SourceIp":"10.1.2.3"}}"#, false),
        (r#"{"DateLessThan":{"aws:CurrentTime":"2026-11-22T03:41:00Z"}}"#, true),
        (
            r#"{"DateGreaterThan":{"aws:CurrentTime":"2026-11-22"},"DateNotEquals":{"aws:CurrentTime":"0"}}"#,
            true,
        ),
        (r#"{"DateLessThanEquals":{"aws:CurrentTime":"1795318858"}}"#, false),
        (r#"{"ForAnyValue:StringEqualsIfExists":{"kms:Missing":["a"]}}"#, true),
        (r#"{"StringEquals":{"kms:Owner":"team/${aws:username}"}}"#, true),
        (r#"{"StringNotLike":{"kms:Owner":"*/${aws:UserName}"}}"#, false),
        (r#"{"StringEquals":{"kms:Owner":"team/${aws:Missing}"}}"#, false),
        (r#"{"StringNotEquals":{"kms:Owner":"team/${aws:Missing}"}}"#, true),
    ] {
        let statement = format!(
            r#"{{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*","Condition":{condition}}}"#
        );
        assert_eq!(decide(&statement, &ann, "kms:Encrypt") == Decision::Allowed, holds, "{condition}");
    }
}

#[test]
fn malformed_policy_is_refused() {
    for (statement, why) in [
        ("[]", "no Statement"),
        (r#"{"Effect":"allow","Principal":"*","Action":"*"}"#, "use Allow or Deny"),
        (r#"{"Effect":"Allow","Action":"*"}"#, "Principal"),
        (r#"{"Effect":"Allow","Principal":{"AWS":"ann"},"Action":"*"}"#, "ann"),
        (r#"{"Effect":"Allow","Principal":"111111111111","Action":"*"}"#, "invalid principal"),
        (r#"{"Effect":"Allow","Principal":{},"Action":"*"}"#, "invalid principal"),
        (r#"{"Effect":"Allow","NotPrincipal":"*","Action":"*"}"#, "NotPrincipal"),
        (r#"{"Effect":"Allow","Principal":"*","Action":[]}"#, "empty Action"),
        (r#"{"Effect":"Allow","Principal":"*","Action":"*","Actoin":"*"}"#, "unknown field `Actoin`"),
        (r#"{"Effect":"Allow","Principal":"*","Action":"*","Condition":{"Equals":{"a:b":"c"}}}"#, "Equals"),
        (r#"{"Effect":"Allow","Principal":"*","Action":"*","Condition":[]}"#, "Condition"),
        (
            r#"{"Effect":"Allow","Principal":"*","Action":"*","Condition":{"DateLessThan":{"aws:CurrentTime":"2026-13-01"}}}"#,
            "2026-12-31T23:59:59Z",
        ),
    ] {
        let error =
            Policy::read(&format!(r#"{{"Statement":{statement}}}"#), &region()).unwrap_err().to_string();
        assert!(error.contains(why), "{statement}: {error}");
    }
}

#[test]
fn statements_without_action_or_resource_have_no_effect() {
    let ann = caller("111111111111", Some("user/ann"));
    let open = r#"{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}"#;
    for (name, ineffective) in [
        ("3", r#"{"Effect":"Deny","Principal":"*","Action":"*"}"#),
        ("3", r#"{"Effect":"Deny","Principal":"*","Resource":"*"}"#),
        ("all", r#"{"Sid":"all","Effect":"Deny","Principal":{"AWS":[]},"Action":"*","Resource":"*"}"#),
    ] {
        let statements = format!("[{open},{open},{ineffective}]");
        assert_eq!(decide(&statements, &ann, "kms:Encrypt"), Decision::Allowed, "{ineffective}");
        let policy = Policy::read(&format!(r#"{{"Statement":{statements}}}"#), &region()).unwrap();
        assert_eq!(policy.without_effect().collect::<Vec<_>>(), [name], "{ineffective}");
    }
    let allowed = r#"{"Effect":"Allow","Principal":"*","Action":"*"}"#;
    assert_eq!(decide(allowed, &ann, "kms:Encrypt"), Decision::Undecided);
}

#[test]
fn variables_need_the_version_that_has_them() {
    let ann = caller("111111111111", Some("user/ann"));
    let context = |key: &str| (key == "aws:username" || key == "kms:owner").then(|| vec!["ann".to_owned()]);
    let access_request =
        AccessRequest { caller: &ann, action: "kms:Encrypt", resource: "r", context: &context };
    for (version, decision) in [
        (r#""Version":"2012-10-17","#, Decision::Allowed),
        (r#""Version":"2008-10-17","#, Decision::Undecided),
        ("", Decision::Undecided),
    ] {
        let policy = format!(
            r#"{{{version}"Statement":{{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*",
                "Condition":{{"StringEquals":{{"kms:Owner":"${{aws:username}}"}}}}}}}}"#
        );
        assert_eq!(Policy::read(&policy, &region()).unwrap().decide(&access_request), decision, "{version}");
    }
}

#[test]
fn condition_keys_are_listed_with_their_statements() {
    let policy = Policy::read(
        r#"{"Statement":[{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"},
            {"Sid":"Tags","Effect":"Deny","Principal":"*","Action":"*","Resource":"*",
             "Condition":{"ForAllValues:StringLike":{"aws:TagKeys":"a*"},"Null":{"kms:KeySpecs":true}}}]}"#,
        &region(),
    );
    let policy = policy.unwrap();
    let keys: Vec<_> = policy.condition_keys().map(|key| (key.name, key.statement, key.is_for_all)).collect();
    assert_eq!(keys, [("aws:TagKeys", "Tags", true), ("kms:KeySpecs", "Tags", false)]);
}

/// Returns whether a condition holds for the context of [`decide`].
fn holds(operator: &str, key: &str, value: &str) -> bool {
    let condition = format!(r#"{{"{operator}":{{"{key}":"{value}"}}}}"#);
    let statement = format!(
        r#"{{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*","Condition":{condition}}}"#
    );
    decide(&statement, &caller("111111111111", None), "kms:Encrypt") == Decision::Allowed
}

/// Each row has the results for a request whose value is less than that of the policy, equal, or greater.
#[test]
fn numbers_and_dates_are_compared() {
    for (operator, results) in [
        ("Equals", [false, true, false]),
        ("NotEquals", [true, false, true]),
        ("LessThan", [true, false, false]),
        ("LessThanEquals", [true, true, false]),
        ("GreaterThan", [false, false, true]),
        ("GreaterThanEquals", [false, true, true]),
    ] {
        let numbers =
            ["7.5", "7.0", "6"].map(|value| holds(&format!("Numeric{operator}"), "kms:Window", value));
        assert_eq!(numbers, results, "Numeric{operator}");
        let dates = ["2026-11-22T03:41:00Z", "1795318859", "2026-11-22"];
        let dates = dates.map(|value| holds(&format!("Date{operator}"), "aws:CurrentTime", value));
        assert_eq!(dates, results, "Date{operator}");
    }
    assert!(!holds("NumericLessThan", "kms:Owner", "8") && !holds("NumericLessThan", "kms:Window", "x"));
    assert!(!holds("DateLessThan", "kms:Owner", "2026-11-22"));
}

#[test]
fn texts_are_compared() {
    for (operator, key, value, result) in [
        ("StringEqualsIgnoreCase", "kms:KeySpec", "rsa_2048", true),
        ("StringEqualsIgnoreCase", "kms:KeySpec", "rsa_*", false),
        ("StringNotEqualsIgnoreCase", "kms:KeySpec", "rsa_2048", false),
        ("StringNotEqualsIgnoreCase", "kms:KeySpec", "rsa_4096", true),
        ("StringEquals", "kms:KeySpec", "RSA_*", false),
        ("StringLike", "kms:KeySpec", "rsa_*", false),
        ("StringNotLike", "kms:KeySpec", "RSA_*", false),
        ("ArnEquals", "aws:SourceArn", "arn:aws:sns:*:111111111111:*", true),
        ("ArnLike", "aws:SourceArn", "arn:aws:sns:us-east-1:*:topic", true),
        ("ArnLike", "aws:SourceArn", "arn:aws:sns:*:*:*:*:topic", false),
        ("ArnNotEquals", "aws:SourceArn", "arn:aws:sns:*:222222222222:*", true),
        ("ArnNotLike", "aws:SourceArn", "arn:aws:sns:*:111111111111:*", false),
        ("Bool", "aws:SecureTransport", "True", true),
        ("Bool", "aws:SecureTransport", "false", false),
        ("Null", "aws:SecureTransport", "false", true),
        ("Null", "aws:SecureTransport", "true", false),
        ("BinaryEquals", "kms:Picture", "no Base64", false),
        ("BinaryEquals", "kms:Picture", "eA==", false),
    ] {
        assert_eq!(holds(operator, key, value), result, "{operator} {value}");
    }
}

#[test]
fn addresses_are_in_ranges() {
    for (range, fits) in [
        ("10.1.2.3", true),
        ("10.1.2.3/32", true),
        ("10.1.2.2/31", true),
        ("10.1.2.4/31", false),
        ("10.1.2.2", false),
        ("10.0.0.0/8", true),
        ("11.0.0.0/8", false),
        ("0.0.0.0/0", true),
        ("10.1.2.3/33", false),
        ("10.1.2.3/x", false),
        ("::/0", false),
    ] {
        assert_eq!(holds("IpAddress", "aws:SourceIp", range), fits, "{range}");
        assert_eq!(holds("NotIpAddress", "aws:SourceIp", range), !fits, "{range}");
    }
    for (range, fits) in
        [("2001:db8::/32", true), ("2001:db9::/32", false), ("::/0", true), ("0.0.0.0/0", false)]
    {
        assert_eq!(holds("IpAddress", "aws:VpcSourceIp", range), fits, "{range}");
    }
}

/// AWS IAM User Guide, "Set operators for multivalued context keys".
#[test]
fn set_operators_compare_all_values_or_any() {
    for (operator, key, value, result) in [
        ("ForAllValues:StringLike", "aws:TagKeys", "?", true),
        ("ForAllValues:StringEquals", "aws:TagKeys", "a", false),
        ("ForAllValues:StringEquals", "kms:Missing", "a", true),
        ("ForAnyValue:StringEquals", "aws:TagKeys", "b", true),
        ("ForAnyValue:StringEquals", "aws:TagKeys", "c", false),
        ("ForAnyValue:StringNotEquals", "aws:TagKeys", "a", true),
        ("ForAnyValue:StringNotEquals", "kms:Missing", "a", false),
        ("StringEquals", "kms:Missing", "a", false),
        ("StringNotEquals", "kms:Missing", "a", true),
        ("StringNotEqualsIfExists", "kms:KeySpec", "RSA_2048", false),
        ("StringEqualsIfExists", "kms:KeySpec", "x", false),
    ] {
        assert_eq!(holds(operator, key, value), result, "{operator} {key}");
    }
}

#[test]
fn statements_are_about_actions_and_resources() {
    let ann = caller("111111111111", Some("user/ann"));
    for (elements, is_about) in [
        (r#""Action":"kms:Encrypt","Resource":"*""#, true),
        (r#""Action":"kms:encrypt","Resource":"arn:aws:kms:us-east-1:1:key/?""#, true),
        (r#""Action":"kms:Decrypt","Resource":"*""#, false),
        (r#""Action":["kms:Decrypt","kms:E*"],"Resource":"*""#, true),
        (r#""NotAction":"kms:Decrypt","Resource":"*""#, true),
        (r#""NotAction":"kms:Encrypt","Resource":"*""#, false),
        (r#""Action":"*","Resource":"arn:aws:kms:us-east-1:1:key/x""#, false),
        (r#""Action":"*","NotResource":"arn:aws:kms:us-east-1:1:key/x""#, true),
        (r#""Action":"*","NotResource":"*""#, false),
    ] {
        let statement = format!(r#"{{"Effect":"Allow","Principal":"*",{elements}}}"#);
        let decision = decide(&statement, &ann, "kms:Encrypt");
        assert_eq!(decision == Decision::Allowed, is_about, "{elements}");
    }
}

#[test]
fn not_principal_denies_everybody_else() {
    let statements = |name: &str| {
        format!(
            r#"[{{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}},
                {{"Effect":"Deny","NotPrincipal":{{"AWS":"arn:aws:iam::111111111111:user/{name}"}},"Action":"*","Resource":"*"}}]"#
        )
    };
    let ann = caller("111111111111", Some("user/ann"));
    assert_eq!(decide(&statements("ann"), &ann, "kms:Encrypt"), Decision::Allowed);
    assert_eq!(decide(&statements("bob"), &ann, "kms:Encrypt"), Decision::Denied);
}

#[test]
fn principals_are_accounts_users_and_roles() {
    let account = || "111111111111".parse().unwrap();
    let identity = |name: &str| Some(Principal::Identity(account(), name.to_owned()));
    let foreign = "arn:aws-cn:iam::111111111111:root";
    for (text, principal) in [
        ("*", Some(Principal::All)),
        ("111111111111", Some(Principal::Account(account()))),
        ("arn:aws:iam::111111111111:root", Some(Principal::Account(account()))),
        ("arn:aws:iam::111111111111:user/team/ann", identity("user/team/ann")),
        ("arn:aws:iam::111111111111:role/app", identity("role/app")),
        ("arn:aws:sts::111111111111:assumed-role/app/session", identity("role/app")),
        ("arn:aws:sts::111111111111:federated-user/ann", identity("federated-user/ann")),
        (foreign, Some(Principal::Foreign(foreign.to_owned()))),
        ("arn:aws-cn:iam::111111111111:group/team", None),
        ("arn:aws:iam::111111111111:user/", None),
        ("arn:aws:iam::111111111111:group/team", None),
        ("arn:aws:iam::111111111111:ann", None),
        ("arn:aws:s3::111111111111:user/ann", None),
        ("arn:aws:iam:us-east-1:111111111111:user/ann", None),
        ("arn:aws:iam::1:user/ann", None),
        ("ann", None),
    ] {
        assert_eq!(Principal::read(text, &region()), principal, "{text}");
    }
    assert_eq!(Principal::All.account(), None);
    assert_eq!(Principal::Other.account(), None);
    assert_eq!(Principal::Foreign(foreign.to_owned()).account(), None);
    assert_eq!(Principal::Account(account()).account(), Some(&account()));
    assert_eq!(identity("user/ann").unwrap().account(), Some(&account()));
}

/// AWS IAM User Guide, "Amazon Resource Names (ARNs)": a partition is a group of regions, and an account is
/// in one of them.
#[test]
fn principal_of_another_partition_never_matches() {
    for (partition, region, is_own) in [
        ("aws", "us-east-1", true),
        ("aws", "cn-north-1", false),
        ("aws-cn", "cn-north-1", true),
        ("aws-cn", "us-east-1", false),
        ("aws-us-gov", "us-gov-west-1", true),
        ("aws-sc", "us-east-1", false),
    ] {
        for name in ["root", "user/ann"] {
            let mut ann = caller("111111111111", Some("user/ann"));
            ann.region = region.parse().unwrap();
            let principal = format!(r#"{{"AWS":"arn:{partition}:iam::111111111111:{name}"}}"#);
            let rest = r#""Action":"*","Resource":"*""#;
            let only = format!(r#"{{"Effect":"Allow","Principal":{principal},{rest}}}"#);
            let all_but = format!(
                r#"[{{"Effect":"Allow","Principal":"*",{rest}}},{{"Effect":"Deny","NotPrincipal":{principal},{rest}}}]"#
            );
            for (statements, otherwise) in [(only, Decision::Undecided), (all_but, Decision::Denied)] {
                let right = if is_own { Decision::Allowed } else { otherwise };
                assert_eq!(decide(&statements, &ann, "kms:Encrypt"), right, "{region} {statements}");
                let policy = Policy::read(&format!(r#"{{"Statement":{statements}}}"#), &ann.region).unwrap();
                let violation = policy.invalid_principal(&ann.region);
                assert_eq!(violation.is_none(), is_own, "{region} {statements}: {violation:?}");
            }
        }
    }
}

/// AWS IAM User Guide, "AWS JSON policy elements: Principal": a wildcard can't match a part of an ARN.
#[test]
fn wildcard_in_a_principal_is_refused_only_in_a_new_policy() {
    for (name, decision) in [
        ("role/app-*", Decision::Undecided),
        ("user/an?", Decision::Undecided),
        ("assumed-role/app/*", Decision::Allowed),
    ] {
        let principal = format!(r#"{{"AWS":"arn:aws:iam::111111111111:{name}"}}"#);
        let statement =
            format!(r#"{{"Effect":"Allow","Principal":{principal},"Action":"*","Resource":"*"}}"#);
        let policy = Policy::read(&format!(r#"{{"Statement":{statement}}}"#), &region()).unwrap();

        assert!(policy.invalid_principal(&region()).unwrap().contains("aws:PrincipalArn"), "{name}");
        assert_eq!(
            decide(&statement, &caller("111111111111", Some("role/app")), "kms:Encrypt"),
            decision,
            "{name}"
        );
    }
}

/// The session of a role has no path, and users of different paths are different users.
#[test]
fn a_path_is_part_of_a_users_name() {
    let role = Principal::read("arn:aws:sts::111111111111:assumed-role/app/session", &region()).unwrap();
    let user = Principal::read("arn:aws:iam::111111111111:user/ann", &region()).unwrap();
    let team_role = Principal::read("arn:aws:iam::111111111111:role/team/app", &region()).unwrap();
    for (principal, account, identity, is_included) in [
        (&role, "111111111111", "role/app", true),
        (&role, "111111111111", "role/team/app", true),
        (&role, "111111111111", "role/other", false),
        (&role, "111111111111", "user/app", false),
        (&role, "222222222222", "role/app", false),
        (&team_role, "111111111111", "role/team/app", true),
        (&team_role, "111111111111", "role/app", false),
        (&user, "111111111111", "user/ann", true),
        (&user, "111111111111", "user/team/ann", false),
        (&user, "111111111111", "role/ann", false),
    ] {
        let caller = caller(account, Some(identity));
        assert_eq!(principal.includes(&caller, true), is_included, "{principal:?} {identity}");
    }
}

#[test]
fn a_message_quotes_only_the_ends_of_a_long_text() {
    let long = "ä".repeat(5000);
    for (statement, remedy) in [
        (format!(r#"{{"Effect":"{long}"}}"#), "use Allow or Deny"),
        (format!(r#"{{"Effect":"Allow","Principal":"{long}"}}"#), "ARNs of users and roles"),
        (format!(r#"{{"{long}":1}}"#), "`Condition`"),
    ] {
        let why =
            Policy::read(&format!(r#"{{"Statement":{statement}}}"#), &region()).unwrap_err().to_string();
        assert!(why.chars().count() == 403 && why.ends_with(remedy), "{why}");
    }
}
