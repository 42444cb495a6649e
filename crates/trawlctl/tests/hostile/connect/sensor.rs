//! A sensor as `trawlctl connect` sees it: OpenSSH's server, and an API server that demands a client certificate. Each
//! listens on a loopback address of its own, because the port of the API server is fixed.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use axum::routing::get;
use axum::{Json, Router};
use axum_server::tls_rustls::RustlsConfig;
use k8s_openapi::ByteString;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::server::WebPkiClientVerifier;
use serde_json::{Value, json};
use trawl_fixtures::process::KillOnDrop;
use trawl_fixtures::wait;
use trawl_testbed::command::{self, Finished, isolated};

pub struct Sensor {
    pub host: String,
    pub fingerprint: String,
    pub ssh_port: u16,
    pub api: tokio::task::JoinHandle<std::io::Result<()>>,
    ca: CertifiedIssuer<'static, KeyPair>,
    _sshd: KillOnDrop,
    /// Also the home directory of the user.
    dir: tempfile::TempDir,
}

impl Sensor {
    pub async fn start() -> Self {
        let [_, a, b, c] = getrandom::u32().unwrap().to_be_bytes();
        Self::start_at(Ipv4Addr::new(127, a.max(1), b, c.clamp(1, 254)).into()).await
    }

    pub async fn start_at(address: IpAddr) -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let dir = tempfile::tempdir().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "k3s-ca");
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let ssh_port = TcpListener::bind((address, 0))
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let sshd = start_sshd(dir.path(), address, ssh_port);
        wait::until_true("sshd listens", async || {
            TcpStream::connect((address, ssh_port)).is_ok()
        })
        .await;
        let listed = command::output(
            "ssh-keygen",
            &["-lf", dir.path().join("host.pub").to_str().unwrap()],
        )
        .unwrap();
        let sensor = Self {
            host: address.to_string(),
            fingerprint: listed.split(' ').nth(1).unwrap().into(),
            ssh_port,
            api: tokio::spawn(serve_api(
                TcpListener::bind((address, 6443)).unwrap(),
                api_tls(&ca),
            )),
            ca,
            _sshd: sshd,
            dir,
        };
        sensor.configure_ssh("");
        sensor.answer(&sensor.kubeconfig_until(2100));
        sensor
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The user's `~/.ssh/config`, with these lines first.
    pub fn configure_ssh(&self, lines: &str) {
        let (dir, port) = (self.dir.path().display(), self.ssh_port);
        let text = format!(
            "{lines}\nHost *\nPort {port}\nIdentityFile {dir}/user\nIdentityAgent none\n\
             UserKnownHostsFile {dir}/known_hosts\nGlobalKnownHostsFile /dev/null\n"
        );
        fs::write(self.path("ssh_config"), text).unwrap();
    }

    /// As k3s writes it, with a new key.
    pub fn kubeconfig_until(&self, year: i32) -> Value {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        let certificate = params.signed_by(&key, &self.ca).unwrap();
        let data = |pem: String| ByteString(pem.into());
        json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "default",
            "clusters": [{"name": "default", "cluster": {
                "server": "https://127.0.0.1:6443", "certificate-authority-data": data(self.ca.pem())}}],
            "contexts": [{"name": "default", "context": {"cluster": "default", "user": "default"}}],
            "users": [{"name": "default", "user": {
                "client-certificate-data": data(certificate.pem()), "client-key-data": data(key.serialize_pem())}}],
        })
    }

    pub fn answer(&self, kubeconfig: &Value) {
        fs::write(self.path("answer"), serde_saphyr::to_string(kubeconfig).unwrap()).unwrap();
        self.answer_by(&format!("cat {}", self.path("answer").display()));
    }

    /// Runs this script in place of k3s.
    pub fn answer_by(&self, script: &str) {
        let log = self.path("commands");
        fs::write(
            self.path("k3s"),
            format!("echo \"$SSH_ORIGINAL_COMMAND\" >>{}\n{script}\n", log.display()),
        )
        .unwrap();
    }

    /// A program on the user's machine.
    pub fn command(&self, program: &str) -> Command {
        let mut command = isolated(program);
        let path = format!(
            "{}:{}",
            self.path("bin").display(),
            std::env::var("PATH").unwrap()
        );
        command.env("HOME", self.dir.path()).env("PATH", path);
        command.env_remove("HTTPS_PROXY").env_remove("https_proxy");
        command
    }

    pub async fn trawlctl(&self, arguments: &[&str]) -> Finished {
        let mut command = self.command(env!("CARGO_BIN_EXE_trawlctl"));
        command.args(arguments);
        command::run(command).await
    }

    pub async fn connect(&self, more: &[&str]) -> Finished {
        self.trawlctl(&[&["connect", &self.host, "--fingerprint", &self.fingerprint], more].concat())
            .await
    }
}

fn start_sshd(directory: &Path, address: IpAddr, port: u16) -> KillOnDrop {
    let dir = directory.display();
    for key in ["host", "user", "stranger"] {
        command::output(
            "ssh-keygen",
            &["-q", "-t", "ed25519", "-N", "", "-f", &format!("{dir}/{key}")],
        )
        .unwrap();
    }
    // ssh finds its configuration by the password file, not by HOME. And only root's sshd can log root in.
    let ssh = command::output("sh", &["-c", "command -v ssh"]).unwrap();
    let wrapper = format!(
        "#!/bin/sh\necho \"$*\" >{dir}/arguments\nexec {} -F {dir}/ssh_config -l \"$(id -un)\" \"$@\"\n",
        ssh.trim()
    );
    fs::create_dir(directory.join("bin")).unwrap();
    fs::write(directory.join("bin/ssh"), wrapper).unwrap();
    fs::set_permissions(directory.join("bin/ssh"), fs::Permissions::from_mode(0o755)).unwrap();

    let settings = format!(
        "Port {port}\nListenAddress {address}\nHostKey {dir}/host\nAuthorizedKeysFile {dir}/user.pub\nStrictModes no\n\
         PidFile none\nAuthenticationMethods publickey\nForceCommand sh {dir}/k3s\nLogLevel ERROR\n"
    );
    fs::write(directory.join("sshd_config"), settings).unwrap();
    // Root's sshd needs it, and only its service creates it.
    let _ = fs::create_dir("/run/sshd");
    let sshd = command::output("sh", &["-c", "PATH=$PATH:/usr/sbin command -v sshd"]);
    let sshd = sshd.expect("sshd; run 'dev/packages hostile'");
    KillOnDrop::spawn(Command::new(sshd.trim()).args(["-D", "-e", "-f", &format!("{dir}/sshd_config")]))
}

/// Like k3s behind NAT, it has no name or address that the user knows.
fn api_tls(ca: &CertifiedIssuer<'static, KeyPair>) -> rustls::ServerConfig {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(["kubernetes.default.svc".to_owned()]).unwrap();
    let certificate = params.signed_by(&key, ca).unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(ca.der().clone()).unwrap();
    rustls::ServerConfig::builder()
        .with_client_cert_verifier(WebPkiClientVerifier::builder(roots.into()).build().unwrap())
        .with_single_cert(
            vec![certificate.der().clone()],
            key.serialize_der().try_into().unwrap(),
        )
        .unwrap()
}

async fn serve_api(listener: TcpListener, tls: rustls::ServerConfig) -> std::io::Result<()> {
    let versions = json!({"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []});
    let taps =
        json!({"apiVersion": "trawl.cloud/v1alpha1", "kind": "NetworkTapList", "metadata": {}, "items": []});
    let routes = Router::new().route("/api", get(Json(versions))).route(
        "/apis/trawl.cloud/v1alpha1/namespaces/trawl-system/networktaps",
        get(Json(taps)),
    );
    listener.set_nonblocking(true)?;
    axum_server::from_tcp_rustls(listener, RustlsConfig::from_config(Arc::new(tls)))?
        .serve(routes.into_make_service())
        .await
}
