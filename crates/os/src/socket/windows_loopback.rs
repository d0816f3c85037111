//! Loopback TCP connections on Windows that fail immediately if the port is closed.
//!
//! Windows retransmits a SYN even after a reset, so connecting to a closed port takes about two seconds. An
//! option disables the retransmissions, but it must be set before connecting. The standard library can't do
//! that, so this module creates the socket itself. Other networks can lose packets, so only loopback
//! connections use this module.

#![allow(unsafe_code)]

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::windows::io::{AsRawSocket, FromRawSocket, RawSocket};
use std::ptr::{null, null_mut};
use std::sync::Once;
use std::time::Duration;

use rustix::io::Errno;
use windows_sys::Win32::Networking::WinSock::{
    AF_INET, AF_INET6, FD_SET, INVALID_SOCKET, SIO_TCP_INITIAL_RTO, SOCK_STREAM, SOCKET, SOCKET_ERROR,
    TCP_INITIAL_RTO_NO_SYN_RETRANSMISSIONS, TCP_INITIAL_RTO_PARAMETERS, TIMEVAL, WSA_FLAG_NO_HANDLE_INHERIT,
    WSA_FLAG_OVERLAPPED, WSAIoctl, WSASocketW, select,
};

/// `TCP_INITIAL_RTO_UNSPECIFIED_RTT`, which keeps the system's estimate of the round-trip time.
const UNSPECIFIED_RTT: u16 = u16::MAX;

/// Connects to a loopback address within `timeout`, and returns a blocking socket.
pub(super) fn connect(address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let socket = new_socket(address)?;
    disable_syn_retransmissions(&socket);

    socket.set_nonblocking(true)?;
    match rustix::net::connect(&socket, &address) {
        Err(Errno::WOULDBLOCK) => wait_until_connected(&socket, timeout)?,
        result => result?,
    }
    socket.set_nonblocking(false)?;
    Ok(socket)
}

fn new_socket(address: SocketAddr) -> io::Result<TcpStream> {
    static WINSOCK: Once = Once::new();
    // If Winsock fails to start, `WSASocketW` reports the error below.
    WINSOCK.call_once(|| _ = rustix::net::wsa_startup());

    let family = if address.is_ipv4() { AF_INET } else { AF_INET6 };
    // The socket is overlapped, because other sockets don't support read and write timeouts.
    let flags = WSA_FLAG_OVERLAPPED | WSA_FLAG_NO_HANDLE_INHERIT;
    // SAFETY: the only pointer argument of `WSASocketW` is the protocol information, which may be null.
    let socket = unsafe { WSASocketW(family.into(), SOCK_STREAM, 0, null(), 0, flags) };
    if socket == INVALID_SOCKET {
        return Err(io::Error::last_os_error());
    }

    // SAFETY: `WSASocketW` has succeeded, so `socket` is open and has no other owner.
    Ok(unsafe { TcpStream::from_raw_socket(socket as RawSocket) })
}

/// Makes connecting fail after the first reset. The option only affects speed, so errors are ignored.
fn disable_syn_retransmissions(socket: &TcpStream) {
    let option = TCP_INITIAL_RTO_PARAMETERS {
        Rtt: UNSPECIFIED_RTT,
        MaxSynRetransmissions: TCP_INITIAL_RTO_NO_SYN_RETRANSMISSIONS as u8,
    };
    let handle = socket.as_raw_socket() as SOCKET;
    let input = (&raw const option).cast();
    let len = size_of_val(&option) as u32;
    let mut written = 0;

    // SAFETY: `socket` keeps `handle` open, `input` points to the `len` bytes of `option`, and there is no
    // output buffer. Without an `OVERLAPPED`, the call is synchronous and keeps no pointer.
    unsafe {
        WSAIoctl(handle, SIO_TCP_INITIAL_RTO, input, len, null_mut(), 0, &raw mut written, null_mut(), None)
    };
}

/// Waits until a non-blocking `connect` completes. This uses `select`, which reports a failed connection on
/// every version of Windows.
fn wait_until_connected(socket: &TcpStream, timeout: Duration) -> io::Result<()> {
    let mut connected = FD_SET { fd_count: 1, ..FD_SET::default() };
    connected.fd_array[0] = socket.as_raw_socket() as SOCKET;
    let mut failed = connected;
    let timeval = TIMEVAL {
        tv_sec: timeout.as_secs().try_into().unwrap_or(i32::MAX),
        tv_usec: timeout.subsec_micros().cast_signed(),
    };

    // SAFETY: both sets contain only the handle that `socket` keeps open, and the sets and `timeval` outlive
    // the call.
    match unsafe { select(0, null_mut(), &raw mut connected, &raw mut failed, &raw const timeval) } {
        SOCKET_ERROR => Err(io::Error::last_os_error()),
        0 => Err(io::ErrorKind::TimedOut.into()),
        _ => socket.take_error()?.map_or(Ok(()), Err),
    }
}
