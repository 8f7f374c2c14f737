//! A registry in memory, which records its requests and fails as a test tells it to.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::{Condvar, Mutex};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

use crate::image::{MANIFEST_TYPE, TestImage, digest};
use crate::server::{HttpRequest, Reply};

/// Listens on 127.0.0.1, in the network namespace of the thread that started it, until it is dropped.
pub struct Registry {
    listener: TcpListener,
    scheme: &'static str,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    released: Condvar,
}

type Interceptor = Box<dyn FnMut(&HttpRequest, Reply) -> Reply + Send>;

#[derive(Default)]
struct State {
    /// By the path of the request.
    content: BTreeMap<String, Reply>,
    /// The values of Authorization that each private repository accepts.
    logins: BTreeMap<String, Vec<String>>,
    requests: Vec<String>,
    holds_layers: bool,
    latency: Duration,
    /// For each connection.
    bytes_per_second: Option<usize>,
    interceptor: Option<Interceptor>,
}

impl Registry {
    /// With plain HTTP.
    pub fn start() -> Self {
        Self::listen(None)
    }

    /// With TLS. Also returns its self-signed certificate, in PEM.
    pub fn start_with_tls() -> (Self, String) {
        let issued = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let key = PrivatePkcs8KeyDer::from(issued.signing_key.serialize_der());
        #[expect(deprecated, reason = "takes ring, the only provider in this build")]
        let tls = ServerConfig::builder()
            .with_no_client_auth()
            .with_single_cert(vec![issued.cert.der().clone()], key.into());
        let pem = format!(
            "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
            STANDARD.encode(issued.cert.der())
        );
        (Self::listen(Some(Arc::new(tls.unwrap()))), pem)
    }

    fn listen(tls: Option<Arc<ServerConfig>>) -> Self {
        let (listener, shared) = (
            TcpListener::bind("127.0.0.1:0").unwrap(),
            Arc::<Shared>::default(),
        );
        shared
            .state
            .lock()
            .content
            .insert("/v2/".to_owned(), Reply::new(200, "{}"));
        let registry = Self {
            listener: listener.try_clone().unwrap(),
            scheme: if tls.is_some() { "https" } else { "http" },
            shared: shared.clone(),
        };
        std::thread::spawn(move || {
            while let Ok((mut stream, _)) = listener.accept() {
                let (shared, tls) = (shared.clone(), tls.clone());
                std::thread::spawn(move || {
                    stream.set_nodelay(true)?;
                    match tls {
                        Some(tls) => {
                            shared.serve(&mut StreamOwned::new(ServerConnection::new(tls).unwrap(), stream))
                        }
                        None => shared.serve(&mut stream),
                    }
                });
            }
        });
        registry
    }

    /// `127.0.0.1:PORT`, for names of images.
    pub fn address(&self) -> String {
        self.listener.local_addr().unwrap().to_string()
    }

    /// For `--registry-mirror`.
    pub fn url(&self) -> String {
        format!("{}://{}", self.scheme, self.address())
    }

    /// Stores an image as `REPOSITORY:TAG`, such as `library/nginx:latest`. Returns the digest of its manifest.
    pub fn push(&self, name: &str, image: &TestImage) -> String {
        let (repository, _) = split(name);
        self.push_blob(repository, &image.config());
        for blob in image.blobs() {
            self.push_blob(repository, blob);
        }
        self.push_manifest(name, &image.manifest())
    }

    /// Stores a configuration or a layer.
    pub fn push_blob(&self, repository: &str, blob: &[u8]) {
        let mut reply = Reply::new(200, blob);
        reply.is_layer = !blob.starts_with(b"{");
        self.shared
            .state
            .lock()
            .content
            .insert(format!("/v2/{repository}/blobs/{}", digest(blob)), reply);
    }

    /// Stores a manifest or an index, without any check. Returns its digest.
    pub fn push_manifest(&self, name: &str, manifest: &Value) -> String {
        let ((repository, tag), digest) = (split(name), digest(manifest.to_string().as_bytes()));
        let reply = Reply::new(200, manifest.to_string())
            .header(
                "content-type",
                manifest["mediaType"].as_str().unwrap_or(MANIFEST_TYPE),
            )
            .header("docker-content-digest", &digest);
        let paths = [tag, &digest]
            .map(|reference| (format!("/v2/{repository}/manifests/{reference}"), reply.clone()));
        self.shared.state.lock().content.extend(paths);
        digest
    }

    /// Makes a repository private, and lets this login read it.
    pub fn require_login(&self, repository: &str, user: &str, password: &str) {
        let authorization = format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
        self.shared
            .state
            .lock()
            .logins
            .entry(repository.to_owned())
            .or_default()
            .push(authorization);
    }

    /// From now on, this function gets each request and the usual reply, and returns the reply to send.
    pub fn intercept(&self, interceptor: impl FnMut(&HttpRequest, Reply) -> Reply + Send + 'static) {
        self.shared.state.lock().interceptor = Some(Box::new(interceptor));
    }

    /// All requests so far, as `METHOD PATH` without the query.
    pub fn requests(&self) -> Vec<String> {
        self.shared.state.lock().requests.clone()
    }

    /// For benchmarks. From now on, each reply begins after `latency`, and each connection carries at most this rate.
    pub fn slow_down(&self, latency: Duration, bytes_per_second: Option<usize>) {
        let mut state = self.shared.state.lock();
        state.latency = latency;
        state.bytes_per_second = bytes_per_second;
    }

    /// From now on, each download of a layer stops half way.
    pub fn hold_layers(&self) {
        self.shared.state.lock().holds_layers = true;
    }

    /// Lets downloads go on.
    pub fn release_layers(&self) {
        self.shared.state.lock().holds_layers = false;
        self.shared.released.notify_all();
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.release_layers();
        // shutdown(2) wakes the thread that accepts. The standard library has it only for streams.
        let socket = TcpStream::from(OwnedFd::from(self.listener.try_clone().unwrap()));
        socket.shutdown(Shutdown::Both).unwrap();
    }
}

impl Shared {
    fn serve(&self, stream: &mut (impl Read + Write)) -> io::Result<()> {
        let Ok(request) = HttpRequest::read(stream) else {
            return Reply::new(400, "").write_head(stream);
        };
        let reply = self.state.lock().answer(&request);
        let latency = self.state.lock().latency;
        std::thread::sleep(latency);
        reply.write_head(stream)?;
        if request.method != "HEAD" {
            let (first, second) = reply.body.split_at(reply.body.len() / 2);
            self.send(stream, first)?;
            self.released.wait_while(&mut self.state.lock(), |state| {
                state.holds_layers && reply.is_layer
            });
            self.send(stream, second)?;
        }
        stream.flush()
    }

    fn send(&self, stream: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
        let Some(bytes_per_second) = self.state.lock().bytes_per_second else {
            return stream.write_all(bytes);
        };
        for part in bytes.chunks(bytes_per_second / 100) {
            stream.write_all(part)?;
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }
}

impl State {
    fn answer(&mut self, request: &HttpRequest) -> Reply {
        self.requests.push(format!("{} {}", request.method, request.path));
        let error =
            |status, message| Reply::new(status, json!({"errors": [{"message": message}]}).to_string());
        let repository = request
            .path
            .trim_start_matches("/v2/")
            .rsplitn(3, '/')
            .nth(2)
            .unwrap_or_default();
        let authorization = request.headers.get("authorization").cloned().unwrap_or_default();
        let reply = if self
            .logins
            .get(repository)
            .is_some_and(|logins| !logins.contains(&authorization))
        {
            error(401, "log in first").header("www-authenticate", r#"Basic realm="tests""#)
        } else {
            self.content
                .get(&request.path)
                .cloned()
                .unwrap_or_else(|| error(404, "never pushed"))
        };
        match &mut self.interceptor {
            Some(interceptor) => interceptor(request, reply),
            None => reply,
        }
    }
}

fn split(name: &str) -> (&str, &str) {
    name.split_once(':').unwrap_or((name, "latest"))
}
