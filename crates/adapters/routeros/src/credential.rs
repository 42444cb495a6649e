//! The Secret of a device. Problems name keys, never values, and no type here has `Debug`.

use std::collections::BTreeMap;
use std::sync::Arc;

use russh::keys::{Algorithm, PrivateKey, PublicKey};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use trawl_api::{MirrorProvider, Reason};
use trawl_lifecycle::mirror::Problem;

use crate::address;

/// Where a device is, how to recognize it, and how to log in.
pub struct Credential {
    /// `host:port`.
    pub(crate) address: String,
    pub(crate) username: String,
    pub(crate) access: Access,
}

pub(crate) enum Access {
    Rest { password: String, trust: Trust },
    Ssh { host_key: PublicKey, login: Login },
}

pub(crate) enum Trust {
    Authorities(Vec<reqwest::Certificate>),
    InsecureSkipVerify,
}

pub(crate) enum Login {
    Key(Arc<PrivateKey>),
    Password(String),
}

impl Credential {
    /// Parses the data of the Secret `name`.
    ///
    /// # Errors
    /// Every mistake, by key.
    pub fn parse(
        provider: MirrorProvider,
        name: &str,
        data: impl IntoIterator<Item = (String, Vec<u8>)>,
    ) -> Result<Self, Problem> {
        let mut parser = SecretParser {
            data: data.into_iter().collect(),
            problems: Vec::new(),
        };
        let (scheme, port, access): (_, _, fn(&mut SecretParser) -> _) = match provider {
            MirrorProvider::MikroTikRouterOS7 => ("https", 443, SecretParser::rest),
            MirrorProvider::MikroTikRouterOS7SSH => ("ssh", 22, SecretParser::ssh),
        };
        let address = parser.parse("address", |text| address::parse(text.trim(), scheme, port));
        match (address, parser.parse("username", username), access(&mut parser)) {
            (Some(address), Some(username), Some(access)) if parser.problems.is_empty() => Ok(Self {
                address,
                username,
                access,
            }),
            _ => Err(Problem::new(
                Reason::CredentialMissing,
                format!("in the Secret {name}, {}", parser.problems.join("; ")),
            )),
        }
    }

    /// Equal for all Secrets with the same host and port.
    pub fn address_digest(&self) -> String {
        trawl_text::short_digest(&self.address)
    }

    pub(crate) fn password(&self) -> Option<&str> {
        match &self.access {
            Access::Rest { password, .. }
            | Access::Ssh {
                login: Login::Password(password),
                ..
            } => Some(password),
            Access::Ssh { .. } => None,
        }
    }
}

struct SecretParser {
    data: BTreeMap<String, Vec<u8>>,
    problems: Vec<String>,
}

impl SecretParser {
    fn rest(&mut self) -> Option<Access> {
        let password = self.parse("password", password);
        let pinned = self.has("ca.crt").then(|| self.parse("ca.crt", authorities));
        let trust = match (pinned, self.skips_verification()?) {
            (Some(pinned), false) => pinned.map(Trust::Authorities),
            (None, true) => Some(Trust::InsecureSkipVerify),
            (Some(_), true) => self.fail("ca.crt and insecureSkipVerify exclude each other, remove one"),
            (None, false) => self.fail("ca.crt is missing, add it or set insecureSkipVerify to \"true\""),
        };
        Some(Access::Rest {
            password: password?,
            trust: trust?,
        })
    }

    fn ssh(&mut self) -> Option<Access> {
        let host_key = self.parse("sshHostKey", host_key);
        // RouterOS refuses the password of a user who has a key.
        let login = match (self.has("sshPrivateKey"), self.has("password")) {
            (true, _) => self.parse("sshPrivateKey", private_key).map(Login::Key),
            (false, true) => self.parse("password", password).map(Login::Password),
            (false, false) => self.fail("sshPrivateKey or password is missing"),
        };
        Some(Access::Ssh {
            host_key: host_key?,
            login: login?,
        })
    }

    fn skips_verification(&mut self) -> Option<bool> {
        match self.has("insecureSkipVerify") {
            true => self.parse("insecureSkipVerify", |text| {
                text.trim().parse().map_err(|_| "must be \"true\" or \"false\"")
            }),
            false => Some(false),
        }
    }

    fn has(&self, key: &str) -> bool {
        self.data.get(key).is_some_and(|value| !value.is_empty())
    }

    fn parse<T, E: Into<String>>(
        &mut self,
        key: &str,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        let problem = match self.data.get(key).map(|value| str::from_utf8(value)) {
            None => "is missing".into(),
            Some(Err(_)) => "is not UTF-8".into(),
            Some(Ok(text)) if text.trim().is_empty() => "is empty".into(),
            Some(Ok(text)) => match parse(text) {
                Ok(value) => return Some(value),
                Err(problem) => problem.into(),
            },
        };
        self.fail(&format!("{key} {problem}"))
    }

    fn fail<T>(&mut self, problem: &str) -> Option<T> {
        self.problems.push(problem.into());
        None
    }
}

/// A colon would end the name in HTTP, and a plus begins options of the console.
fn username(text: &str) -> Result<String, &'static str> {
    let is_name = text
        .trim()
        .bytes()
        .all(|byte| byte.is_ascii_graphic() && !b":+".contains(&byte));
    is_name
        .then(|| text.trim().into())
        .ok_or("must be ASCII without space, colon and plus")
}

fn password(text: &str) -> Result<String, &'static str> {
    let is_one_line = !text.contains(char::is_control);
    is_one_line
        .then(|| text.into())
        .ok_or("has a line break or another control character, write it with printf instead of echo")
}

fn authorities(text: &str) -> Result<Vec<reqwest::Certificate>, &'static str> {
    let usable = |der: CertificateDer<'_>| {
        RootCertStore::empty().add(der.clone()).ok()?;
        reqwest::Certificate::from_der(&der).ok()
    };
    let all: Option<Vec<_>> = CertificateDer::pem_slice_iter(text.as_bytes())
        .map(|der| usable(der.ok()?))
        .collect();
    all.filter(|all| !all.is_empty())
        .ok_or("must contain certificates in PEM format")
}

/// Also takes a line of ssh-keyscan, which begins with the host.
fn host_key(text: &str) -> Result<PublicKey, &'static str> {
    let lines = Vec::from_iter(
        text.lines()
            .map(str::trim)
            .filter(|line| !line.is_empty() && !line.starts_with('#')),
    );
    let key = match lines[..] {
        [line] => PublicKey::from_openssh(line)
            .ok()
            .or_else(|| PublicKey::from_openssh(line.split_once(' ')?.1).ok()),
        _ => None,
    };
    key.filter(|key| is_routeros_algorithm(&key.algorithm()))
        .ok_or("must be exactly one OpenSSH public key, ssh-rsa or ssh-ed25519")
}

fn private_key(text: &str) -> Result<Arc<PrivateKey>, &'static str> {
    let key = russh::keys::decode_secret_key(text, None).ok();
    key.filter(|key| !key.is_encrypted() && is_routeros_algorithm(&key.algorithm()))
        .map(Arc::new)
        .ok_or("must be an unencrypted RSA or Ed25519 private key")
}

fn is_routeros_algorithm(algorithm: &Algorithm) -> bool {
    matches!(algorithm, Algorithm::Rsa { .. } | Algorithm::Ed25519)
}
