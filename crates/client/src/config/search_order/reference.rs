//! Generates the table of search orders in `docs/reference/client-configuration.md`.

#[path = "../../../../../tests/support/generated.rs"]
mod generated;

use super::{Caller, Step};

const CALLERS: [(&str, Caller<'_>); 6] = [
    ("the PKCS#11 module", Caller::Module),
    ("the OpenSSL, Java and Windows libraries", Caller::Library { files: &[] }),
    ("`libcloudhsm_pkcs11.so`, `cloudhsm-cli`", Caller::AwsName { file: "", tool: "" }),
    ("key and user commands", Caller::KeyCommand { is_default_home_used: false }),
    ("daemon commands", Caller::DaemonCommand),
    ("`configure`", Caller::Configure),
];

/// Returns a step's name in the table. The reference page explains these names below the table.
const fn term(step: Step) -> &'static str {
    match step {
        Step::Argument => "argument",
        Step::AwsFileInRun => "AWS's file during a test run",
        Step::ConfigVariable => "`STRONGROOM_CONFIG`",
        Step::HomeOfConfig => "data directory of `STRONGROOM_CONFIG`",
        Step::HomeVariable => "`STRONGROOM_HOME`",
        Step::AwsVariable => "`CLOUDHSM_CONFIG_FILENAME`",
        Step::AwsFile => "AWS's file",
        Step::DefaultHome => "default data directory",
        Step::UserDirectory => "user directories",
        Step::SystemDirectory => "system directories",
        Step::AwsModuleFile => "AWS's PKCS#11 file",
    }
}

#[test]
fn reference_has_the_current_search_orders() {
    let rows = CALLERS.map(|(name, caller)| {
        let steps: Vec<_> = caller.order().iter().copied().map(term).collect();
        format!("| {name} | {} |\n", steps.join(", "))
    });
    let table = format!("| program | search order |\n|---|---|\n{}", rows.concat());
    generated::assert_current("reference/client-configuration.md", &table);
}
