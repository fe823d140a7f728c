use std::io::{Read, Write};
use std::net::Shutdown;
use std::path::PathBuf;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, RootCertStore, SupportedProtocolVersion};
use tidegate_runtime::dev_ca::DevCa;
use tidegate_runtime::tls::{CertificateFiles, CertificateStore, ServerTlsOptions, server_config};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsConnector;

use super::*;

struct Listener {
    config: Arc<ServerConfig>,
    ca: PathBuf,
    listener: TcpListener,
    _files: tempfile::TempDir,
}

impl Listener {
    async fn new() -> Self {
        let files = tempfile::tempdir().unwrap();
        let made = DevCa::ensure(files.path()).unwrap();
        let pair = CertificateFiles { cert: made.cert_path, key: made.key_path };
        let config = server_config(&CertificateStore::load(vec![pair], 0).unwrap(), &ServerTlsOptions::default()).unwrap();
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        Self { config, ca: made.ca_cert_path, listener, _files: files }
    }

    async fn accept(&self) -> io::Result<TlsStream<Server>> {
        let (socket, _) = self.listener.accept().await.unwrap();
        socket.set_nodelay(true).unwrap();
        TlsStream::accept(Arc::clone(&self.config), socket).await
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.listener.local_addr().unwrap()).await.unwrap()
    }

    /// With the library's default cryptography, which is not quite the server's.
    fn client(&self, version: &'static SupportedProtocolVersion) -> Arc<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(&self.ca).unwrap()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[version]).unwrap();
        Arc::new(builder.with_root_certificates(roots).with_no_client_auth())
    }
}

fn localhost() -> ServerName<'static> {
    "localhost".try_into().unwrap()
}

/// A caller that reads its socket once at a time, so that it sees which bytes came together.
struct Client {
    socket: std::net::TcpStream,
    session: ClientConnection,
}

impl Client {
    fn handshake(config: Arc<ClientConfig>, socket: TcpStream) -> Self {
        let mut socket = socket.into_std().unwrap();
        socket.set_nonblocking(false).unwrap();
        let mut session = ClientConnection::new(config, localhost()).unwrap();
        while session.is_handshaking() {
            session.complete_io(&mut socket).unwrap();
        }
        Self { socket, session }
    }

    fn say(&mut self, bytes: &[u8]) {
        self.session.writer().write_all(bytes).unwrap();
        self.send();
    }

    fn send(&mut self) {
        while self.session.wants_write() {
            self.session.write_tls(&mut self.socket).unwrap();
        }
    }

    fn take(&mut self) -> rustls::IoState {
        self.session.read_tls(&mut self.socket).unwrap();
        self.session.process_new_packets().unwrap()
    }
}

#[tokio::test]
async fn a_ticket_comes_with_the_first_response() {
    let server = Listener::new().await;
    let config = server.client(&TLS13);
    let socket = server.connect().await;
    let client = tokio::task::spawn_blocking(move || {
        let mut client = Client::handshake(config, socket);
        client.say(b"ask");
        let state = client.take();
        let mut response = vec![0; state.plaintext_bytes_to_read()];
        client.session.reader().read_exact(&mut response).unwrap();
        (response, client.session.tls13_tickets_received())
    });
    let mut stream = server.accept().await.unwrap();
    let mut asked = [0; 3];
    stream.read_exact(&mut asked).await.unwrap();
    // Nothing is owed, so that there is nothing to flush.
    stream.flush().await.unwrap();
    stream.write_all(b"answer").await.unwrap();
    assert_eq!(client.await.unwrap(), (b"answer".to_vec(), 1));
}

#[tokio::test]
async fn a_client_that_asks_nothing_gets_all_that_is_left_at_once() {
    let server = Listener::new().await;
    let config = server.client(&TLS13);
    let socket = server.connect().await;
    let client = tokio::task::spawn_blocking(move || {
        let mut client = Client::handshake(config, socket);
        client.session.send_close_notify();
        client.send();
        let ended = client.take().peer_has_closed();
        (ended, client.session.tls13_tickets_received(), client.socket.read(&mut [0; 1]).unwrap())
    });
    let mut stream = server.accept().await.unwrap();
    assert_eq!(stream.read(&mut [0; 1]).await.unwrap(), 0);
    stream.shutdown().await.unwrap();
    assert_eq!(client.await.unwrap(), (true, 1, 0), "the end of the session, a ticket, and the end of the connection");
}

#[tokio::test]
async fn much_that_is_taken_slowly_arrives_whole() {
    let server = Listener::new().await;
    for version in [&TLS13, &TLS12] {
        // More than all buffers on the way hold, so that writes get stuck.
        let sent: Vec<u8> = (0..16_000_000_u32).map(|position| (position % 251) as u8).collect();
        let socket = server.connect().await;
        let serving = async {
            let mut stream = server.accept().await.unwrap();
            assert_eq!(stream.session().protocol_version(), Some(version.version));
            let mut left = &sent[..];
            while !left.is_empty() {
                let (one, two) = left.split_at(left.len().min(10_000));
                let slices = [IoSlice::new(one), IoSlice::new(&two[..two.len().min(90_000)])];
                let written = stream.write_vectored(&slices).await.unwrap();
                left = &left[written..];
            }
            stream.flush().await.unwrap();
            let mut heard = Vec::new();
            stream.read_to_end(&mut heard).await.unwrap();
            stream.shutdown().await.unwrap();
            heard
        };
        let calling = async {
            let mut stream = TlsConnector::from(server.client(version)).connect(localhost(), socket).await.unwrap();
            let mut taken = vec![0; sent.len()];
            stream.read_exact(&mut taken).await.unwrap();
            stream.write_all(&taken[..100_000]).await.unwrap();
            stream.shutdown().await.unwrap();
            assert_eq!(stream.read(&mut [0; 1]).await.unwrap(), 0, "a proper end");
            taken
        };
        let (heard, taken) = tokio::join!(serving, calling);
        assert!(taken == sent && heard == sent[..100_000], "{version:?}");
    }
}

#[tokio::test]
async fn a_provider_hears_the_request_with_the_end_of_the_handshake() {
    let server = Listener::new().await;
    let client = server.client(&TLS13);
    let socket = server.connect().await;
    let (provider, _) = server.listener.accept().await.unwrap();
    let config = Arc::clone(&server.config);
    let provider = tokio::task::spawn_blocking(move || {
        let mut socket = provider.into_std().unwrap();
        socket.set_nonblocking(false).unwrap();
        let mut session = rustls::ServerConnection::new(config).unwrap();
        let mut heard = Vec::new();
        while heard.is_empty() {
            session.read_tls(&mut socket).unwrap();
            let state = session.process_new_packets().unwrap();
            heard.push((session.is_handshaking(), state.plaintext_bytes_to_read()));
            heard.retain(|(handshaking, _)| !handshaking);
            while session.wants_write() {
                session.write_tls(&mut socket).unwrap();
            }
        }
        heard
    });
    let mut stream = TlsStream::connect(client, localhost(), socket).await.unwrap();
    stream.write_all(b"ask").await.unwrap();
    assert_eq!(provider.await.unwrap(), [(false, 3)]);
}

#[tokio::test]
async fn a_provider_gets_a_long_request_whole_and_the_next_session_resumes() {
    let server = Listener::new().await;
    let said: Vec<u8> = (0..8_000_000_u32).map(|position| (position % 251) as u8).collect();
    for version in [&TLS13, &TLS12] {
        let config = server.client(version);
        for kind in [rustls::HandshakeKind::Full, rustls::HandshakeKind::Resumed] {
            let serving = async {
                let mut stream = server.accept().await.unwrap();
                let mut heard = vec![0; said.len()];
                stream.read_exact(&mut heard).await.unwrap();
                stream.write_all(&heard[..100_000]).await.unwrap();
                stream.flush().await.unwrap();
                heard
            };
            let asking = async {
                let socket = server.connect().await;
                let mut stream = TlsStream::connect(Arc::clone(&config), localhost(), socket).await.unwrap();
                assert_eq!(stream.session().handshake_kind(), Some(kind), "{version:?}");
                let mut left = &said[..];
                // A head, a few bytes, a long chunk and an end, as a request is made of.
                while !left.is_empty() {
                    let (head, rest) = left.split_at(left.len().min(600));
                    let (few, rest) = rest.split_at(rest.len().min(9));
                    let (long, rest) = rest.split_at(rest.len().min(150_000));
                    let slices = [head, few, long, &rest[..rest.len().min(40)]].map(IoSlice::new);
                    left = &left[stream.write_vectored(&slices).await.unwrap()..];
                }
                stream.flush().await.unwrap();
                let mut response = vec![0; 100_000];
                stream.read_exact(&mut response).await.unwrap();
                response
            };
            let (heard, response) = tokio::join!(serving, asking);
            assert!(heard == said && response == said[..100_000], "{version:?}");
        }
    }
}

#[tokio::test]
async fn a_provider_that_nobody_vouches_for_is_not_talked_to() {
    let server = Listener::new().await;
    let other = Listener::new().await;
    let connecting = async { TlsStream::connect(other.client(&TLS13), localhost(), server.connect().await).await };
    let (accepted, connected) = tokio::join!(server.accept(), connecting);
    assert_eq!(connected.unwrap_err().kind(), io::ErrorKind::InvalidData);
    assert!(accepted.is_err(), "it is told why");
}

#[tokio::test]
async fn a_record_that_comes_in_parts_is_taken_in_parts() {
    let server = Listener::new().await;
    let config = server.client(&TLS13);
    let socket = server.connect().await;
    let said: Vec<u8> = (0..40_000_u32).map(|position| (position % 251) as u8).collect();
    let client = tokio::task::spawn_blocking({
        let said = said.clone();
        move || {
            let mut client = Client::handshake(config, socket);
            client.session.writer().write_all(&said).unwrap();
            let mut records = Vec::new();
            while client.session.wants_write() {
                client.session.write_tls(&mut records).unwrap();
            }
            // Parts that end within records, and one of a single byte.
            for part in [&records[..1], &records[1..10_000], &records[10_000..17_000], &records[17_000..]] {
                client.socket.write_all(part).unwrap();
                std::thread::yield_now();
            }
            client
        }
    });
    let mut stream = server.accept().await.unwrap();
    let mut heard = Vec::new();
    for size in (1..4_000).cycle() {
        let mut some = vec![0; size.min(said.len() - heard.len())];
        let read = stream.read(&mut some).await.unwrap();
        heard.extend_from_slice(&some[..read]);
        if heard.len() == said.len() {
            break;
        }
    }
    assert!(heard == said);
    drop(client.await.unwrap());
}

#[tokio::test]
async fn a_client_that_does_not_speak_tls_is_told_so() {
    let server = Listener::new().await;
    let mut socket = server.connect().await;
    socket.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    assert_eq!(server.accept().await.err().unwrap().kind(), io::ErrorKind::InvalidData);
    let mut alert = [0; 7];
    socket.read_exact(&mut alert).await.unwrap();
    assert_eq!(alert[0], 21, "an alert");
}

#[tokio::test]
async fn a_connection_that_breaks_off_is_not_one_that_ends() {
    let server = Listener::new().await;
    drop(server.connect().await);
    assert_eq!(server.accept().await.err().unwrap().kind(), io::ErrorKind::UnexpectedEof);
    let config = server.client(&TLS13);
    let socket = server.connect().await;
    let client = tokio::task::spawn_blocking(move || {
        let client = Client::handshake(config, socket);
        client.socket.shutdown(Shutdown::Write).unwrap();
        client
    });
    let mut stream = server.accept().await.unwrap();
    assert_eq!(stream.read(&mut [0; 1]).await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    drop(client.await.unwrap());
}
