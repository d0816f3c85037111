//! Carries out Java's messages. Each begins with a command and the number of a connection; `Hsm.java` writes
//! the rest.

use strongroom_client::Call;
use strongroom_model::{AttributeType, Handle, Library, Mechanism, Result, ReturnCode, Value};
use strongroom_wire::{AttributeResult, Operation, Request, Response, UnexpectedResponse};

use crate::connection::Connection;
use crate::connections;
use crate::message::{Reader, Writer, malformed};

/// Returns the answer to a message. A command that is named like a PKCS#11 function is a call of it for fault
/// plans and recordings.
pub(crate) fn answer(message: &[u8]) -> Result<Writer> {
    let message = &mut Reader(message);
    let command = std::str::from_utf8(message.bytes()?).map_err(|_| malformed())?;
    let number = message.number()?;
    match command {
        "open" => return connections::open(number, message),
        "close" => connections::close(number),
        "C_Login" => connections::get(number)?.log_in(message.bytes()?)?,
        "C_Logout" => connections::get(number)?.log_out()?,
        "C_FindObjects" => {
            let keys = connections::get(number)?.find(&message.template()?)?;
            return Ok(keys.iter().fold(Writer::success().number(keys.len() as u64), Writer::key));
        }
        _ => return written(send(&*connections::get(number)?, command, message)?),
    }
    Ok(Writer::success())
}

/// Sends the one request of a command.
fn send(connection: &Connection, command: &str, message: &mut Reader<'_>) -> Result<Response> {
    let mut call = Call::of(command);
    let mut mechanism = |message: &mut Reader<'_>| -> Result<Mechanism> {
        message.mechanism().inspect(|mechanism| call.mechanism = Some(mechanism.kind))
    };
    let mut keys: Vec<Handle> = Vec::new();
    let mut key = |message: &mut Reader<'_>| message.handle().inspect(|key| keys.push(*key));
    let mut operation = |message: &mut Reader<'_>| -> Result<Operation> {
        Ok(Operation { mechanism: mechanism(message)?, key: key(message)?, data: message.blob()? })
    };
    let request = match command {
        "C_Sign" => Request::Sign { operation: operation(message)?, digested: message.flag()? },
        "C_Verify" => Request::Verify {
            operation: operation(message)?,
            digested: message.flag()?,
            signature: message.blob()?,
        },
        "C_Encrypt" => Request::Encrypt(operation(message)?),
        "C_Decrypt" => Request::Decrypt(operation(message)?),
        "C_WrapKey" => {
            Request::Wrap { mechanism: mechanism(message)?, wrapping: key(message)?, key: key(message)? }
        }
        "C_UnwrapKey" => Request::Unwrap {
            mechanism: mechanism(message)?,
            unwrapping: key(message)?,
            wrapped: message.blob()?,
            template: message.template()?,
        },
        "C_DeriveKey" => Request::Derive {
            mechanism: mechanism(message)?,
            base: key(message)?,
            template: message.template()?,
        },
        "C_GenerateKey" => {
            Request::GenerateKey { mechanism: mechanism(message)?, template: message.template()? }
        }
        "C_GenerateKeyPair" => Request::GeneratePair {
            mechanism: mechanism(message)?,
            public: message.template()?,
            private: message.template()?,
        },
        "C_CreateObject" | "borrow" => Request::Create { template: message.template()? },
        "C_SetAttributeValue" => {
            Request::SetAttributes { handle: key(message)?, template: message.template()? }
        }
        "C_DestroyObject" | "discard" => Request::Destroy { handle: key(message)? },
        "C_GenerateRandom" => Request::Random { len: message.number()? },
        "describe" => Request::Object { handle: key(message)? },
        "persist" => Request::Persist { handle: key(message)? },
        "read" => {
            Request::GetAttributes { handle: key(message)?, types: vec![AttributeType(message.number()?)] }
        }
        _ => return Err(malformed()),
    };
    let call = command.starts_with("C_").then_some(Call { key: keys.first().copied(), ..call });
    // The client can't send requests together if they name a library. Java knows which operations need its
    // rules.
    let is_plain = match request {
        Request::Sign { .. } | Request::Verify { .. } => !message.flag()?,
        Request::Encrypt(_) | Request::Decrypt(_) => true,
        _ => false,
    };
    connection.send(call, if is_plain { Library::Pkcs11 } else { Library::Jce }, &keys, &request)
}

fn written(response: Response) -> Result<Writer> {
    let writer = Writer::success();
    Ok(match response {
        Response::Done => writer,
        Response::Bytes(bytes) => writer.bytes(&bytes),
        Response::Object(_) | Response::Pair { .. } | Response::Derived { .. } => {
            response.objects().fold(writer, Writer::key)
        }
        Response::Answers(answers) => match answers.as_slice() {
            [AttributeResult::Value(Value::Bytes(bytes))] => writer.bytes(bytes),
            [AttributeResult::Value(Value::Bool(flag))] => writer.bytes(&[u8::from(*flag)]),
            [AttributeResult::Sensitive] => return Err(ReturnCode::ATTRIBUTE_SENSITIVE.into()),
            _ => return Err(ReturnCode::ATTRIBUTE_TYPE_INVALID.into()),
        },
        _ => return Err(UnexpectedResponse.into()),
    })
}
