//! Enforces the session limits that the imitated device reports in `CK_TOKEN_INFO`.

use strongroom_model::ReturnCode;
use strongroom_model::ck::CK_EFFECTIVELY_INFINITE;

use super::{Rejection, Twin};
use crate::{Answer, Keyword, Subject};

impl Twin {
    /// Checks whether the device allows one more session. `is_read_write` describes the new session, and the
    /// two counts describe the sessions that are already open.
    pub fn check_new_session(
        &self,
        is_read_write: bool,
        read_only_count: usize,
        read_write_count: usize,
    ) -> Option<Rejection> {
        let total_count = read_only_count + read_write_count;
        if let Some(rejection) = self.check_session_limit(Keyword::MaxSessions, total_count) {
            return Some(rejection);
        }

        if !is_read_write {
            return None;
        }
        self.check_session_limit(Keyword::MaxRwSessions, read_write_count)
    }

    fn check_session_limit(&self, limit: Keyword, open_sessions: usize) -> Option<Rejection> {
        let entry = self.device.entry(Subject::Token, limit.into())?;
        let Answer::Number(max_sessions) = entry.answer else { return None };

        // A limit of `CK_UNAVAILABLE_INFORMATION` needs no special case: it equals `u64::MAX`, so it's never
        // reached.
        if max_sessions == CK_EFFECTIVELY_INFINITE || (open_sessions as u64) < max_sessions {
            return None;
        }

        Some(Rejection {
            subject: Subject::Token,
            question: entry.question,
            code: ReturnCode::SESSION_COUNT,
            is_after_init: false,
            line: entry.line,
        })
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::Profile;

    use super::*;
    use crate::{Answers, compare};

    fn answers(facts: &str) -> Answers {
        format!("[token]\n{facts}").parse().unwrap()
    }

    #[test]
    fn each_limit_refuses_only_the_sessions_that_it_counts() {
        let file = answers("'number 4' = ['max-sessions']\n'number 2' = ['max-rw-sessions']");
        let twin = Twin::new(file, false).unwrap();
        let line = |is_read_write, read_only, read_write| {
            twin.check_new_session(is_read_write, read_only, read_write).map(|rejection| rejection.line)
        };

        assert_eq!([line(true, 2, 1), line(false, 1, 2)], [None, None]);
        assert_eq!([line(false, 2, 2), line(true, 4, 0)], [Some(2), Some(2)]);
        assert_eq!(line(true, 0, 2), Some(3));
    }

    #[test]
    fn infinite_and_unavailable_limits_refuse_nothing() {
        for most in [0, u64::MAX] {
            let file = answers(&format!("'number {most}' = ['max-sessions', 'max-rw-sessions']"));

            assert_eq!(Twin::new(file, false).unwrap().check_new_session(true, 5000, 5000), None);
        }
    }

    #[test]
    fn comparison_has_the_facts_that_the_probe_leaves_out() {
        let card = answers("'number 1' = ['max-rw-sessions']\ntrue = ['removable']");

        let comparison = compare(&card, &Answers::of_profile(Profile::Standard));

        let questions: Vec<_> = comparison.differences.iter().map(|difference| difference.question).collect();
        assert_eq!(questions, [Keyword::MaxRwSessions.into(), Keyword::Removable.into()]);
    }
}
