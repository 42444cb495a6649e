//! Certificate, SSH keys, password and serial number of a stand-in.

use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow};
use base64::prelude::*;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use russh::keys::PrivateKey;
use rustls::ServerConfig;
use rustls::server::ResolvesServerCertUsingSni;

use super::{Options, Quirk, USERNAME};
use crate::command::output;

pub struct Keys {
    pub serial_number: String,
    pub password: String,
    /// PEM.
    pub ca: String,
    /// OpenSSH.
    pub user_key: String,
    pub public_host_key: String,
    pub(super) host_key: PrivateKey,
    pub(super) tls: Arc<ServerConfig>,
}

impl Keys {
    /// Creates the files that `directory` lacks.
    pub fn load_or_create(options: &Options, directory: &Path) -> Result<Self> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(directory)
            .context("--directory")?;
        let file = |name: &str, initial: String| -> Result<String> {
            let path = directory.join(name);
            Ok(fs::read_to_string(&path).or_else(|_| fs::write(&path, &initial).map(|()| initial))?)
        };
        let host_key = PrivateKey::from_openssh(ssh_key(
            directory,
            "host",
            !options.quirks.contains(&Quirk::Ed25519HostKey),
        )?)?;
        let public_host_key = host_key.public_key().to_openssh()?;
        let (ca, tls) = tls(
            options,
            &KeyPair::from_pem(&file("ca.key", KeyPair::generate()?.serialize_pem())?)?,
        )?;
        fs::write(directory.join("ca.crt"), &ca)?;
        fs::write(directory.join("known_hosts"), format!("* {public_host_key}\n"))?;
        Ok(Self {
            serial_number: file("serial-number", format!("H{}", random_hex::<5>()?.to_uppercase()))?,
            password: file("password", random_hex::<12>()?)?,
            user_key: ssh_key(directory, "id", options.quirks.contains(&Quirk::RsaUserKey))?,
            ca,
            public_host_key,
            host_key,
            tls: Arc::new(tls),
        })
    }

    /// Panics if `text` holds the password or a line of the private key, as they are or in base64.
    #[track_caller]
    pub fn assert_not_in(&self, text: &str) {
        let encoded = [
            &self.password,
            &format!("{USERNAME}:{}", self.password),
            &self.user_key,
        ]
        .map(|secret| BASE64_STANDARD.encode(secret));
        let key_lines = self.user_key.lines().filter(|line| line.len() > 60);
        for secret in encoded
            .iter()
            .chain([&self.password])
            .map(String::as_str)
            .chain(key_lines)
        {
            assert!(!text.contains(secret), "a secret is in: {text}");
        }
    }
}

fn ssh_key(directory: &Path, prefix: &str, is_rsa: bool) -> Result<String> {
    let algorithm = if is_rsa { "rsa" } else { "ed25519" };
    let path = directory.join(format!("{prefix}_{algorithm}"));
    if !path.exists() {
        output(
            "ssh-keygen",
            &[
                "-q",
                "-t",
                algorithm,
                "-b",
                "2048",
                "-N",
                "",
                "-C",
                "",
                "-f",
                &path.to_string_lossy(),
            ],
        )?;
    }
    Ok(fs::read_to_string(path)?)
}

/// The authority in PEM, and a server with a new certificate of it.
fn tls(options: &Options, ca_key: &KeyPair) -> Result<(String, ServerConfig)> {
    let has = |quirk| options.quirks.contains(&quirk);
    let names = if has(Quirk::NoSan) {
        Vec::new()
    } else {
        vec![options.address.to_string(), "localhost".into()]
    };
    let mut server = CertificateParams::new(names)?;
    let mut authority = server.clone();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "switch-ca");
    server.distinguished_name.push(DnType::CommonName, "switch");
    if has(Quirk::Expired) {
        server.not_after = date_time_ymd(2020, 1, 1);
    }
    let (authority, key) = (
        CertifiedIssuer::self_signed(authority, ca_key)?,
        KeyPair::generate()?,
    );
    let (certificate, key) = match has(Quirk::SelfSigned) {
        true => (authority.der().clone(), ca_key),
        false => (server.signed_by(&key, &authority)?.into(), &key),
    };
    let versions = if has(Quirk::Tls12) {
        &[&rustls::version::TLS12]
    } else {
        rustls::DEFAULT_VERSIONS
    };
    let builder = ServerConfig::builder_with_protocol_versions(versions).with_no_client_auth();
    let config = match has(Quirk::NoCertificate) {
        true => builder.with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new())),
        false => builder.with_single_cert(
            vec![certificate],
            key.serialize_der().try_into().map_err(anyhow::Error::msg)?,
        )?,
    };
    Ok((authority.pem(), config))
}

fn random_hex<const BYTES: usize>() -> Result<String> {
    let mut bytes = [0; BYTES];
    rustls::crypto::ring::default_provider()
        .secure_random
        .fill(&mut bytes)
        .map_err(|_| anyhow!("no random numbers"))?;
    Ok(hex::encode(bytes))
}
