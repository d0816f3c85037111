//! The read-only probe. It gets no session, so it can't create, use or change an object.

use strongroom_model::ReturnCode;
use strongroom_twin::{Answer, Question, Subject, Word};

use crate::ProbeError;
use crate::child::Channel;
use crate::ffi::Token;
use crate::questions::{mechanism_answer, module_facts, token_facts};

/// Reports what a token says about itself and its mechanisms.
pub(crate) fn run(channel: &Channel, token: Token<'_>) -> Result<(), ProbeError> {
    channel.step("the token's description");
    let info = token.info().map_err(ProbeError::call("C_GetTokenInfo"))?;
    for (word, fact) in token_facts(&info).into_iter().chain(module_facts(token)) {
        channel.answer(Subject::Token, word.into(), &fact);
    }
    channel.step("the list of mechanisms");
    for mechanism in token.mechanisms().map_err(ProbeError::call("C_GetMechanismList"))? {
        let answer = mechanism_answer(token.mechanism_info(mechanism));
        channel.answer(Subject::Mechanisms, Question::Mechanism(mechanism), &answer);
    }
    channel.answer(Subject::Mechanisms, Word::Others.into(), &Answer::Refused(ReturnCode::MECHANISM_INVALID));
    Ok(())
}
