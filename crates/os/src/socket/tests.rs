//! These tests use port files on every system, and run under Wine, too.

use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddrV4, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use super::listener::MAX_HANDSHAKES;
use super::*;

const SOON: Duration = Duration::from_secs(20);

struct Server {
    dir: tempfile::TempDir,
    listening: Option<Listening>,
    accepted: Receiver<Stream>,
}

fn serve(listener: Listener) -> (Listening, Receiver<Stream>) {
    let (sender, accepted) = channel();
    (listener.spawn("test".to_owned(), move |stream| _ = sender.send(stream.unwrap())).unwrap(), accepted)
}

impl Server {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (listening, accepted) = serve(Listener::with_port_file(&dir.path().join("node.sock")).unwrap());
        Self { dir, listening: Some(listening), accepted }
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("node.sock")
    }

    fn port(&self) -> u16 {
        let file = fs::read(self.path()).unwrap();
        u16::from_be_bytes([file[18], file[19]])
    }

    fn connect(&self) -> (Stream, Stream) {
        (port_file::connect(&self.path(), SOON).unwrap(), self.accepted.recv_timeout(SOON).unwrap())
    }

    fn connect_without_secret(&self) -> TcpStream {
        let stranger = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port())).unwrap();
        stranger.set_read_timeout(Some(SOON)).unwrap();
        stranger
    }
}

#[test]
fn port_file_connects_client_and_server() {
    let server = Server::start();
    let (client, mut accepted) = server.connect();
    assert_eq!([client.transport(), accepted.transport()], [Transport::Loopback; 2]);
    assert_eq!(accepted.try_read(&mut [0]).unwrap(), None);
    client.write_both(b"ab", b"cd").unwrap();
    accepted.wait_readable(Some(SOON)).unwrap();
    assert!(accepted.is_next(*b"ab") && !accepted.is_next(*b"cd"));
    let mut received = [0; 4];
    accepted.read_exact(&mut received).unwrap();
    assert_eq!(&received, b"abcd");
    assert!(!accepted.has_closed_write_half() && !accepted.is_closed_or_readable());
    drop(client);
    accepted.wait_readable(Some(SOON)).unwrap();
    assert!(
        accepted.has_closed_write_half() && accepted.is_closed_or_readable() && accepted.wait_closed(SOON)
    );
}

#[test]
fn waits_and_reads_end_at_their_timeouts() {
    let server = Server::start();
    let (mut client, mut accepted) = server.connect();
    let limit = Duration::from_millis(150);
    for end in [&mut client, &mut accepted] {
        let begun = Instant::now();
        assert_eq!(end.wait_readable(Some(limit)).unwrap_err().kind(), ErrorKind::TimedOut);
        assert!(begun.elapsed() >= limit - Duration::from_millis(20));
        end.set_read_timeout(Some(limit)).unwrap();
        assert_eq!(end.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    }
    client.write_all(b"x").unwrap();
    for limit in [Some(SOON), None, Some(Duration::ZERO), Some(Duration::MAX)] {
        accepted.wait_readable(limit).unwrap();
    }
}

#[test]
fn client_without_the_secret_gets_nothing() {
    let server = Server::start();
    let mut stranger = server.connect_without_secret();
    stranger.write_all(&[7; 32]).unwrap();
    assert_eq!(stranger.read(&mut [0; 32]).unwrap(), 0);
    assert!(server.accepted.try_recv().is_err());
}

#[test]
fn silent_clients_are_limited_and_block_nobody() {
    // Both ends of all connections are in this process, and a terminal on macOS allows only 256 open files.
    crate::process::raise_open_file_limit().unwrap();
    let server = Server::start();
    let mut silent: Vec<_> = (0..=MAX_HANDSHAKES).map(|_| server.connect_without_secret()).collect();
    assert_eq!(silent[0].read(&mut [0]).unwrap(), 0);
    server.connect();
}

#[test]
fn impostor_at_a_dead_servers_port_is_refused() {
    let mut server = Server::start();
    let mut stale = fs::read(server.path()).unwrap();
    server.listening = None;
    assert!(is_absent(&port_file::connect(&server.path(), SOON).unwrap_err()));

    let impostor = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    stale[18..20].copy_from_slice(&impostor.local_addr().unwrap().port().to_be_bytes());
    fs::write(server.path(), stale).unwrap();
    let echo = std::thread::spawn(move || {
        let mut client = impostor.accept().unwrap().0;
        let mut secret = [0; 32];
        client.read_exact(&mut secret).unwrap();
        client.write_all(&secret).unwrap();
        client
    });
    assert!(is_absent(&port_file::connect(&server.path(), SOON).unwrap_err()));
    echo.join().unwrap();
}

#[test]
fn damaged_port_file_says_what_to_do() {
    let server = Server::start();
    let len = fs::read(server.path()).unwrap().len();
    for content in [Vec::new(), b"2223\r\n".to_vec(), vec![b'x'; len]] {
        fs::write(server.path(), content).unwrap();
        let error = port_file::connect(&server.path(), SOON).unwrap_err();
        assert!(!is_absent(&error) && error.to_string().contains("restart the daemon"), "{error}");
    }
}

#[cfg(unix)]
#[test]
fn port_file_is_private() {
    use std::os::unix::fs::PermissionsExt;
    let server = Server::start();
    assert_eq!(fs::metadata(server.path()).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn replaced_file_is_not_removed() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("node.sock");
    let native = |path: &Path| Listener::local(path, Access::Owner);
    for listen in [native, Listener::with_port_file] {
        let first = listen(&path).unwrap();
        let second = listen(&path).unwrap();
        drop(first);
        assert!(path.exists());
        drop(second);
        assert!(!path.exists());
    }
}

#[test]
fn shutdown_wakes_a_reader_and_lets_it_answer() {
    let server = Server::start();
    let (mut client, accepted) = server.connect();
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| accepted.wait_readable(Some(SOON)));
        accepted.shutdown(Shutdown::Read);
        reader.join().unwrap().unwrap();
    });
    (&accepted).write_all(b"x").unwrap();
    assert_eq!(client.read(&mut [0; 2]).unwrap(), 1);
}

#[test]
fn stopped_listener_frees_its_port() {
    let (listener, port) = Listener::tcp(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
    let (listening, accepted) = serve(listener);
    let client = Stream::connect_tcp(address.into(), SOON).unwrap();
    assert_eq!(client.transport(), Transport::Tcp(address.into()));
    assert!(matches!(accepted.recv_timeout(SOON).unwrap().transport(), Transport::Tcp(_)));
    drop(listening);
    assert!(accepted.recv().is_err(), "the thread has ended without another connection");
    Listener::tcp(address).unwrap();
}

#[test]
fn wait_at_a_silent_port_ends_when_its_stale_file_goes() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("node.sock");
    let remove = |path: &Path| fs::remove_file(path).unwrap();
    let replace = |path: &Path| drop(port_file::PortFile::create(path, 0).unwrap());
    for change in [remove, replace] {
        let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        port_file::PortFile::create(&path, silent.local_addr().unwrap().port()).unwrap();
        std::thread::scope(|scope| {
            let client = scope.spawn(|| port_file::connect(&path, SOON));
            let _accepted = silent.accept().unwrap();
            let unchanged = port_file::connect(&path, Duration::from_millis(150));
            assert_eq!(unchanged.unwrap_err().kind(), ErrorKind::TimedOut);
            change(&path);
            assert!(is_absent(&client.join().unwrap().unwrap_err()));
        });
    }
}

#[test]
fn closed_port_refuses_before_windows_would_stop_retransmitting() {
    let closed = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap();
    let error = Stream::connect_tcp(closed, Duration::from_millis(900)).unwrap_err();
    assert!(is_absent(&error), "{error}");
}

#[cfg(unix)]
#[test]
fn replaced_tcp_socket_has_another_identity() {
    let server = Server::start();
    let (client, accepted) = server.connect();
    let (other_client, other_accepted) = server.connect();
    // The clients have the same peer, and the accepted ends have the same local address.
    for (mut ours, other) in [(accepted, &other_accepted), (client, &other_client)] {
        let before = ours.identity().unwrap();
        rustix::io::dup2(&other.socket, &mut ours.socket).unwrap();
        assert_ne!(ours.identity().unwrap(), before);
    }
}

#[test]
fn tcp_socket_keeps_its_identity_after_a_reset() {
    let server = Server::start();
    let (mut client, accepted) = server.connect();
    let before = client.identity().unwrap();
    rustix::net::sockopt::set_socket_linger(&accepted.socket, Some(Duration::ZERO)).unwrap();
    drop(accepted);
    assert!(!matches!(client.read(&mut [0]), Ok(1)));
    assert_eq!(client.identity().unwrap(), before);
}

#[test]
fn path_longer_than_a_socket_address_is_served() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("x".repeat(120));
    let path = folder.join("node.sock");
    assert!(is_absent(&Stream::connect(&path).unwrap_err()));
    fs::create_dir(&folder).unwrap();
    let (listening, accepted) = serve(Listener::local(&path, Access::Owner).unwrap());
    #[cfg(unix)]
    assert_eq!(crate::files::access(&path).unwrap().mode, 0o600);
    let _client = Stream::connect_within(&path, SOON).unwrap();
    accepted.recv_timeout(SOON).unwrap();
    drop(listening);
    assert!(!path.exists() && is_absent(&Stream::connect(&path).unwrap_err()));
}
