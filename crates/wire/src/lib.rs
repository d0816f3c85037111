//! The protocol between clients and nodes: messages, their encoding in frames, and the transport.
//!
//! A client opens a connection with a [`Hello`], and the node responds with a [`Welcome`]. The client then
//! sends requests ([`Envelope`]). The node sends a [`Reply`] for each request, in the same order and with the
//! request's number ([`Numbered`]). A client may send several requests in one write. The node then sends
//! their replies in one write too, unless a request is slow.
//!
//! A node keeps a client's session objects until the client's last connection is closed. To cancel requests
//! after a timeout, a client therefore doesn't close the connection. It shuts down only the sending half of a
//! Unix socket, or sends [`GOODBYE`] on a loopback TCP connection. The node then drops the requests that it
//! hasn't started, but keeps the session objects.
//!
//! Before a node closes a TCP connection, it sends TLS's `close_notify` or [`GOODBYE`]. Either one confirms
//! that the node has replied to every request that it executed, so the client can safely retry the rest.
//!
//! The encoding identifies variants and fields by their positions, so their order must never change. Their
//! names appear only in JSON, such as the recorded messages in `tests/released`, and `#[serde(rename)]` keeps
//! those names stable.

#![forbid(unsafe_code)]

mod call_line;
mod calls;
mod failure_report;
mod forecast;
mod frame;
mod handles;
mod long_data;
mod message;
mod previous_protocol;
mod protocol;
pub mod quirks_file;
mod quorum;
mod reply;
mod request;
mod request_properties;
mod request_subject;
mod response_content;
mod shared_memory;
pub mod token_gate;
mod watch_page;

pub use call_line::{CallLine, recorded_time};
pub use calls::{
    Argument, CallContext, CallEvaluation, CallNotification, CallQuery, CallRecord, CallVerdict,
    MAX_ARGUMENTS, MAX_RECORDED_HANDLES, MAX_TEXT, TemplateValue,
};
pub use failure_report::{FailureReport, REPORTS_FAILURES};
pub use forecast::{NoForecast, Objection};
pub use frame::{Frames, GOODBYE, append, decode, encode, encode_before_data, encode_secret, renumber};
pub use long_data::{MIN_LONG_DATA_LEN, fill_last_data};
pub use message::{
    Attach, Availability, ClusterInfo, Envelope, Hello, InstanceId, Member, Numbered, Rejection, Ticket,
    Welcome,
};
pub use previous_protocol::{PREVIOUS_PROTOCOL, decode_request};
pub use protocol::{
    BASE_PROTOCOL, PROTOCOL, QuirkNames, common_protocol, decode_welcome, encode_welcome, offered_protocol,
};
pub use quorum::{
    Approval, ChallengeKind, EarlierLogin, Extras, OwnKey, Ownership, QuorumSettings, QuorumTokenInfo,
    Signature, SignedChallenge,
};
pub use reply::{
    AttributeResult, Found, LastRemoval, MechanismEntry, Readiness, Reply, Response, TrustAnchorInfo,
    UserInfo,
};
pub use request::{Login, Operation, Request, StreamKind};
pub use request_properties::{Properties, SessionState, Work};
pub use request_subject::Subject;
pub use response_content::UnexpectedResponse;
pub use shared_memory::{CAPACITY, DATA_CAPACITY, Destination, SharedMemoryChannel, WakePolicy};
pub use strongroom_os::socket::{CONNECT_TIMEOUT, Stream, Transport};
pub use vm_memory::VolatileSlice;
pub use watch_page::{
    ACCEPTS_REFUSALS, FLAGS_WORD, FUNCTION_WORDS, HAS_PLAN, IS_RECORDED, LISTS_FUNCTIONS, NEXT_PLAN,
    REMOVALS_WORD, WATCH_FILE, function_bit,
};
