//! The advice that a report gives for fixing each kind of mistake.

use crate::catalog::Loss;
use crate::{Effect, Load, Mistake, Plan};

/// The page of the manual that has an example for each fix.
const GUIDE_PATH: &str = "docs/guides/surviving-hsm-failures.md";
const GUIDE_TEXT: &str = include_str!("../../../../docs/guides/surviving-hsm-failures.md");

/// Returns two sentences on how to fix a mistake, and a link to the matching section of the manual.
///
/// The advice depends on the mistake and on the failure that exposed it. The first matching arm wins.
#[expect(clippy::too_many_lines, reason = "a flat table of messages")]
pub(crate) fn suggested_fix(mistake: Mistake, plan: &Plan) -> (&'static str, String) {
    let failure = plan.failure.spec();

    let (anchor, text) = match (mistake, failure.effect) {
        (Mistake::Leak, _) | (_, Effect::Load(Load::Repeated)) => (
            "release-what-a-request-acquires",
            "Close each session and destroy each session object before the request ends, or return them to \
             a pool with a limit. Do so on error paths, too.",
        ),
        (Mistake::Race | Mistake::Exhaustion, _) | (_, Effect::Load(Load::Parallel)) => (
            "give-each-thread-a-session",
            "A session runs one operation at a time, so take a session from a pool, or lock it from the \
             Init call until the operation finishes. All sessions share one login, so don't log in or out \
             for a single request.",
        ),
        (Mistake::ShortSignature, _) => (
            "encode-signatures-with-a-library",
            "The numbers r and s of an ECDSA signature have a fixed length in PKCS#11 and JOSE, and no \
             leading zeros in DER. Convert them as integers, and pad each to the length of the curve's \
             order.",
        ),
        (Mistake::IncompleteList, _) => (
            "read-every-page",
            "A page can be shorter than the limit that you asked for. Continue until there is no marker, or until \
             C_FindObjects returns no handle.",
        ),
        (_, Effect::UnusualResponse(_)) => (
            "choose-the-token-by-its-label",
            "A module can have any number of slots, in any order. Query the number of slots, and skip the \
             slots that don't hold your token.",
        ),
        (Mistake::EarlyOverwrite, _) => (
            "replace-results-atomically",
            "Keep the earlier file or key until the new one is complete. Write to a temporary file, and rename \
             it after the last call has succeeded.",
        ),
        (Mistake::Crash, _) => (
            "check-every-result",
            "Check the result of this call before you use its output, which is undefined after an error. On \
             the error path, release only what was created.",
        ),
        (Mistake::Deadlock | Mistake::EndlessRetry, _) => (
            "set-a-timeout",
            "Give each wait and each retry loop a deadline. Release locks and wake waiting threads on the \
             error path, too.",
        ),
        (Mistake::NoBackoff, _) => (
            "retry-with-backoff",
            "Retry with exponential backoff. Give up after a few attempts, and report the error.",
        ),
        (Mistake::ActiveOperation, _) => (
            "check-every-result",
            "End the search or operation on the error path, too. Call C_FindObjectsFinal, or close the session.",
        ),
        (Mistake::FailedStart, _) => (
            "reconnect",
            "If loading the key fails, load it again for a later request. Or exit, so that a supervisor restarts \
             the server.",
        ),
        (Mistake::StaleState | Mistake::NoRollback | Mistake::NoRetry, Effect::NotVisible) => (
            "wait-for-new-keys",
            "AWS is eventually consistent, so retry for a few seconds if a new resource isn't visible yet. \
             If you give up, delete what you have created.",
        ),
        (Mistake::NoRollback, _) | (Mistake::Duplicate | Mistake::NoRetry, Effect::LostReply) => (
            "make-changes-idempotent",
            "A change may take effect even though its call fails, so check for its result before you retry. \
             Undo half-finished work, or let the next run complete it.",
        ),
        (Mistake::IgnoredError | Mistake::Duplicate, _) => (
            "check-every-result",
            "Check the result of this call, and don't treat an error as an empty result. Retry, or fail with \
             a message and a nonzero exit code.",
        ),
        _ if failure.loss == Some(Loss::Connection) => (
            "reconnect",
            "If new sessions fail too, call C_Finalize and C_Initialize, log in, and search for the key again. \
             If you can't, exit, so that a supervisor restarts the process.",
        ),
        _ if plan.is_aws() => (
            "retry-with-backoff",
            "Treat throttling, server errors and even a denial as transient. Don't cache the error: retry \
             after a pause, or on the next request.",
        ),
        _ => (
            "reconnect",
            "After an error, close the session, open a new one, log in, and search for the key again. Don't \
             cache an error or an empty search result for later requests.",
        ),
    };

    (text, format!("{GUIDE_PATH}#{anchor}"))
}

/// Returns advice, without a final period, on how to keep the retry of an AWS operation from creating a
/// duplicate resource.
pub(crate) fn duplicate_advice(function: &str) -> &'static str {
    match function {
        "acm-pca:CreateCertificateAuthority" | "acm-pca:IssueCertificate" => "Pass an idempotency token",
        "kms:CreateGrant" => "Give the grant a name",
        _ => "Tag what you create, and delete duplicates, or turn off the SDK's retries for the call",
    }
}

/// Returns the Markdown of the manual's section that a link points to. The HTML report embeds the section,
/// because its reader may not have the manual.
pub(crate) fn guide_section(link: &str) -> Option<&'static str> {
    let (_, anchor) = link.split_once('#')?;
    let mut sections = GUIDE_TEXT.split("\n## ").filter_map(|section| section.split_once('\n'));
    let (_, text) = sections.find(|(title, _)| title.to_lowercase().replace(' ', "-") == anchor)?;
    Some(text.trim())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FailureKind;

    #[test]
    fn each_remedy_has_two_sentences_and_a_section() {
        use Mistake::*;
        let mistakes = [
            IgnoredError,
            Duplicate,
            Crash,
            Deadlock,
            EndlessRetry,
            NoBackoff,
            NoRetry,
            EarlyOverwrite,
            NoRollback,
            NoReconnect,
            PartialReconnect,
            ActiveOperation,
            FailedStart,
            StaleState,
            ShortSignature,
            IncompleteList,
            Leak,
            Race,
            Exhaustion,
        ];
        for (failure, function) in
            FailureKind::ALL.into_iter().flat_map(|one| [(one, "C_Sign"), (one, "kms:Sign")])
        {
            let plan = serde_json::json!({
                "name": "", "call": "", "place": 0, "function": function, "failure": failure, "cluster": 0, "plan": "",
            });
            let plan = serde_json::from_value(plan).expect("a plan");
            for (text, link) in mistakes.map(|mistake| suggested_fix(mistake, &plan)) {
                assert_eq!(text.matches('.').count(), 2, "{text}");
                assert!(guide_section(&link).is_some(), "{link}");
            }
        }
    }
}
