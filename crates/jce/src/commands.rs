//! Executes the commands that Java sends.
//!
//! Each message starts with the name of a command and the ID of a connection. The command's arguments follow
//! in the order in which `Hsm.java` writes them.

use strongroom_client::Call;
use strongroom_model::{
    AttributeType, Function, Handle, Library, Mechanism, MechanismType, Result, ReturnCode, Value,
};
use strongroom_wire::{AttributeResult, Operation, Request, Response, UnexpectedResponse};

use crate::connection::Connection;
use crate::connections;
use crate::message::{Reader, Writer, malformed};

/// A command from Java.
#[derive(Clone, Copy)]
enum Command {
    /// The equivalent of a PKCS#11 function. Fault plans (which inject failures) and recordings (which log
    /// calls) treat the command as a call of that function. They don't see the other commands.
    Pkcs11(Function),
    /// Opens a connection.
    Open,
    /// Closes a connection.
    Close,
    /// Imports a temporary key that the Java provider needs for one operation, and that the application never
    /// sees.
    Borrow,
    /// Deletes a session key that the application never received.
    Discard,
    /// Returns a key's class, type, size and usages.
    Describe,
    /// Turns a session key into a token key.
    Persist,
    /// Returns one attribute of a key.
    Read,
}

impl Command {
    fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "open" => Self::Open,
            "close" => Self::Close,
            "borrow" => Self::Borrow,
            "discard" => Self::Discard,
            "describe" => Self::Describe,
            "persist" => Self::Persist,
            "read" => Self::Read,
            _ => Self::Pkcs11(Function::named(name)?),
        })
    }
}

/// Executes the command in a message, and returns the response for Java.
pub(crate) fn execute(message: &[u8]) -> Result<Writer> {
    let mut message = Reader(message);
    let command = Command::parse(message.str()?).ok_or_else(malformed)?;
    let id = message.number()?;

    match command {
        Command::Open => connections::open(id, &mut message),
        Command::Close => {
            connections::close(id);
            Ok(Writer::success())
        }
        Command::Pkcs11(Function::C_Login) => {
            connections::get(id)?.log_in(message.bytes()?)?;
            Ok(Writer::success())
        }
        Command::Pkcs11(Function::C_Logout) => {
            connections::get(id)?.log_out()?;
            Ok(Writer::success())
        }
        Command::Pkcs11(Function::C_FindObjects) => {
            let keys = connections::get(id)?.find(&message.template()?)?;
            let response = Writer::success().number(keys.len() as u64);
            Ok(keys.iter().fold(response, Writer::key))
        }
        _ => encode_response(send(&*connections::get(id)?, command, message)?),
    }
}

/// Executes a command that corresponds to exactly one request to the cluster.
fn send(connection: &Connection, command: Command, message: Reader<'_>) -> Result<Response> {
    let mut parser = RequestParser { message, mechanism: None, keys: Vec::new() };
    let request = parser.request(command)?;
    let RequestParser { mut message, mechanism, keys } = parser;

    let call = match command {
        Command::Pkcs11(function) => {
            Some(Call { mechanism, key: keys.first().copied(), ..Call::of(function.name()) })
        }
        _ => None,
    };

    // A node validates a request by the rules of either the PKCS#11 library or the JCE provider. The client
    // can batch only requests with the PKCS#11 rules. So the frequent operations use those rules, unless a
    // flag at the end of the message says that the mechanism needs the JCE rules.
    let needs_jce_rules = match request {
        Request::Sign { .. } | Request::Verify { .. } => message.flag()?,
        Request::Encrypt(_) | Request::Decrypt(_) => false,
        _ => true,
    };
    let library = if needs_jce_rules { Library::Jce } else { Library::Pkcs11 };

    connection.send(call, library, &keys, &request)
}

/// Reads a command's arguments into a request, and records which mechanism and keys the request uses.
struct RequestParser<'a> {
    message: Reader<'a>,
    mechanism: Option<MechanismType>,
    keys: Vec<Handle>,
}

impl RequestParser<'_> {
    /// Reads the request for a command. Here and in [`Self::pkcs11_request`], the fields of each request must
    /// be listed in the order in which they appear in the message.
    fn request(&mut self, command: Command) -> Result<Request> {
        match command {
            Command::Pkcs11(function) => self.pkcs11_request(function),
            Command::Borrow => self.pkcs11_request(Function::C_CreateObject),
            Command::Discard => self.pkcs11_request(Function::C_DestroyObject),
            Command::Describe => Ok(Request::Object { handle: self.key()? }),
            Command::Persist => Ok(Request::Persist { handle: self.key()? }),
            Command::Read => Ok(Request::GetAttributes {
                handle: self.key()?,
                types: vec![AttributeType(self.message.number()?)],
            }),
            Command::Open | Command::Close => Err(malformed()),
        }
    }

    fn pkcs11_request(&mut self, function: Function) -> Result<Request> {
        Ok(match function {
            Function::C_Sign => {
                Request::Sign { operation: self.operation()?, digested: self.message.flag()? }
            }
            Function::C_Verify => Request::Verify {
                operation: self.operation()?,
                digested: self.message.flag()?,
                signature: self.message.blob()?,
            },
            Function::C_Encrypt => Request::Encrypt(self.operation()?),
            Function::C_Decrypt => Request::Decrypt(self.operation()?),

            Function::C_WrapKey => {
                Request::Wrap { mechanism: self.mechanism()?, wrapping: self.key()?, key: self.key()? }
            }
            Function::C_UnwrapKey => Request::Unwrap {
                mechanism: self.mechanism()?,
                unwrapping: self.key()?,
                wrapped: self.message.blob()?,
                template: self.message.template()?,
            },
            Function::C_DeriveKey => Request::Derive {
                mechanism: self.mechanism()?,
                base: self.key()?,
                template: self.message.template()?,
            },
            Function::C_GenerateKey => {
                Request::GenerateKey { mechanism: self.mechanism()?, template: self.message.template()? }
            }
            Function::C_GenerateKeyPair => Request::GeneratePair {
                mechanism: self.mechanism()?,
                public: self.message.template()?,
                private: self.message.template()?,
            },

            Function::C_CreateObject => Request::Create { template: self.message.template()? },
            Function::C_SetAttributeValue => {
                Request::SetAttributes { handle: self.key()?, template: self.message.template()? }
            }
            Function::C_DestroyObject => Request::Destroy { handle: self.key()? },
            Function::C_GenerateRandom => Request::Random { len: self.message.number()? },
            _ => return Err(malformed()),
        })
    }

    fn operation(&mut self) -> Result<Operation> {
        Ok(Operation { mechanism: self.mechanism()?, key: self.key()?, data: self.message.blob()? })
    }

    fn mechanism(&mut self) -> Result<Mechanism> {
        let mechanism = self.message.mechanism()?;
        self.mechanism = Some(mechanism.kind);
        Ok(mechanism)
    }

    fn key(&mut self) -> Result<Handle> {
        let key = self.message.handle()?;
        self.keys.push(key);
        Ok(key)
    }
}

/// Encodes a node's response for Java.
fn encode_response(response: Response) -> Result<Writer> {
    let writer = Writer::success();
    Ok(match response {
        Response::Done => writer,
        Response::Bytes(bytes) => writer.bytes(&bytes),
        Response::Object(_) | Response::Pair { .. } | Response::Derived { .. } => {
            response.objects().fold(writer, Writer::key)
        }
        // Only `Command::Read` requests attributes, and it requests exactly one.
        Response::Answers(attributes) => match attributes.as_slice() {
            [AttributeResult::Value(Value::Bytes(bytes))] => writer.bytes(bytes),
            [AttributeResult::Value(Value::Bool(flag))] => writer.bytes(&[u8::from(*flag)]),
            [AttributeResult::Sensitive] => return Err(ReturnCode::ATTRIBUTE_SENSITIVE.into()),
            _ => return Err(ReturnCode::ATTRIBUTE_TYPE_INVALID.into()),
        },
        _ => return Err(UnexpectedResponse.into()),
    })
}
