//! The read-only probe, which records only the token's properties and its list of mechanisms.
//!
//! It never opens or receives a session, so it can't create, use or change an object.

use strongroom_model::ReturnCode;
use strongroom_twin::{Answer, Keyword, Question, Subject};

use crate::ProbeError;
use crate::child::Channel;
use crate::ffi::Token;
use crate::questions::{mechanism_answer, module_properties, token_properties};

/// Sends the token's properties and its list of mechanisms to the supervisor.
pub(crate) fn run(channel: &Channel, token: Token<'_>) -> Result<(), ProbeError> {
    channel.send_step("the token's description");
    let info = token.info().map_err(ProbeError::in_call("C_GetTokenInfo"))?;
    for (keyword, answer) in token_properties(&info).into_iter().chain(module_properties(token)) {
        channel.send_answer(Subject::Token, keyword.into(), &answer);
    }

    channel.send_step("the list of mechanisms");
    for mechanism in token.mechanisms().map_err(ProbeError::in_call("C_GetMechanismList"))? {
        let answer = mechanism_answer(token.mechanism_info(mechanism));
        channel.send_answer(Subject::Mechanisms, Question::Mechanism(mechanism), &answer);
    }

    // `others` stands for all mechanisms that the token doesn't list.
    let unlisted = Answer::Rejected(ReturnCode::MECHANISM_INVALID);
    channel.send_answer(Subject::Mechanisms, Keyword::Others.into(), &unlisted);
    Ok(())
}
