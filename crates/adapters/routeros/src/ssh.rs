//! Commands over SSH: one exec channel each, without a terminal.

use std::sync::Arc;
use std::time::Duration;

use russh::client::{self, Handle};
use russh::keys::{Algorithm, HashAlg, PrivateKeyWithHashAlg, PublicKey, PublicKeyOrCertificate};
use russh::{AlgorithmKind, ChannelMsg, Preferred};
use trawl_api::Reason;
use trawl_lifecycle::mirror::Problem;

use crate::command::{Carrier, Command, CommandError, Menu, Row, append, parse_rows};
use crate::console;
use crate::credential::Login;

/// Also ends the background task of a handshake that was cancelled.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Ssh {
    address: String,
    username: String,
    host_key: PublicKey,
    login: Login,
    session: Option<Handle<PinnedHostKey>>,
    /// Until the device rejects that option.
    exact_strings: bool,
}

#[async_trait::async_trait]
impl Carrier for Ssh {
    async fn send(&mut self, command: Command<'_>) -> Result<Vec<Row>, CommandError> {
        match command {
            Command::Get(menu, properties) => {
                let mut row = Row::default();
                for property in properties {
                    row.insert(property, &self.exec(console::get(menu, property)).await?);
                }
                Ok(vec![row])
            }
            Command::Print(menu, _) => Ok(parse_rows(&self.print(menu).await?)?),
            // A write that succeeds prints nothing.
            Command::Set(menu, id, values) => match self.exec(console::set(menu, id, values)).await? {
                output if output.is_empty() => Ok(Vec::new()),
                output => Err(CommandError::Rejected(output)),
            },
        }
    }
}

impl Ssh {
    pub fn new(address: String, username: String, host_key: PublicKey, login: Login) -> Self {
        Self {
            address,
            username,
            host_key,
            login,
            session: None,
            exact_strings: true,
        }
    }

    async fn print(&mut self, menu: Menu) -> Result<String, CommandError> {
        match self.exec(console::print(menu, self.exact_strings)).await {
            Err(error) if self.exact_strings && error.is_unknown_name() => {
                let output = self.exec(console::print(menu, false)).await?;
                self.exact_strings = false;
                Ok(output)
            }
            output => output,
        }
    }

    async fn exec(&mut self, line: String) -> Result<String, CommandError> {
        // Taken, so that the session is not used again after an error or a timeout.
        let session = match self.session.take().filter(|session| !session.is_closed()) {
            Some(session) => session,
            None => self.connect().await?,
        };
        let mut channel = session.channel_open_session().await?;
        channel.exec(true, line).await?;
        let (mut output, mut is_complete) = (Vec::new(), false);
        while let Some(message) = channel.wait().await {
            match message {
                ChannelMsg::Data { data } | ChannelMsg::ExtendedData { data, .. } => {
                    append(&mut output, &data)?;
                }
                ChannelMsg::Eof | ChannelMsg::ExitStatus { .. } => is_complete = true,
                ChannelMsg::Failure => return Err(russh::Error::RequestDenied.into()),
                _ => {}
            }
        }
        if !is_complete {
            return Err(russh::Error::HUP.into());
        }
        self.session = Some(session);
        console::parse_output(&output)
    }

    async fn connect(&self) -> Result<Handle<PinnedHostKey>, CommandError> {
        let algorithms = match self.host_key.algorithm() {
            Algorithm::Rsa { .. } => [HashAlg::Sha512, HashAlg::Sha256]
                .map(|hash| Algorithm::Rsa { hash: Some(hash) })
                .into(),
            other => vec![other],
        };
        let config = client::Config {
            preferred: Preferred {
                key: algorithms.into(),
                ..Preferred::default()
            },
            inactivity_timeout: Some(IDLE_TIMEOUT),
            nodelay: true,
            ..client::Config::default()
        };
        let mut session = client::connect(
            Arc::new(config),
            &self.address,
            PinnedHostKey(self.host_key.clone()),
        )
        .await?;
        let (result, advice) = match &self.login {
            Login::Key(key) => {
                let key = PrivateKeyWithHashAlg::new(key.clone(), Some(HashAlg::Sha256));
                (
                    session.authenticate_publickey(&self.username, key).await?,
                    "that /user/ssh-keys has the public key of sshPrivateKey",
                )
            }
            Login::Password(password) => (
                session.authenticate_password(&self.username, password).await?,
                "password, which a user with an SSH key cannot use",
            ),
        };
        if !result.success() {
            let message = format!(
                "the device refused the login; check username, the policy ssh of its group, and {advice}"
            );
            return Err(Problem::new(Reason::DeviceRefused, message).into());
        }
        Ok(session)
    }
}

/// Ends the handshake, before the login, unless the device has this key.
struct PinnedHostKey(PublicKey);

impl client::Handler for PinnedHostKey {
    type Error = CommandError;

    async fn check_server_key(&mut self, offered: &PublicKeyOrCertificate) -> Result<bool, CommandError> {
        match offered {
            PublicKeyOrCertificate::PublicKey { key, .. } if key.key_data() == self.0.key_data() => Ok(true),
            PublicKeyOrCertificate::PublicKey { key, .. } => {
                Err(untrusted(&key.fingerprint(HashAlg::Sha256).to_string()))
            }
            PublicKeyOrCertificate::Certificate(_) => Err(untrusted("a certificate")),
        }
    }
}

fn untrusted(found: &str) -> CommandError {
    let message = format!(
        "the host key of the device ({found}) is not sshHostKey; if it was replaced on purpose, put the new one there"
    );
    Problem::new(Reason::DeviceUntrusted, message).into()
}

impl From<russh::Error> for CommandError {
    fn from(error: russh::Error) -> Self {
        let message = match error {
            russh::Error::NoCommonAlgo {
                kind: AlgorithmKind::Key,
                ..
            } => return untrusted("of another type"),
            russh::Error::WrongServerSig => return untrusted("not proved by its signature"),
            russh::Error::NoCommonAlgo { kind, .. } => format!(
                "the connection failed (no common {kind:?} algorithm); run /ip/ssh set strong-crypto=yes on the device"
            ),
            cause => format!(
                "the connection failed ({cause}); check the address in the Secret, /ip/service ssh, and firewalls on the way; trawl-mirror needs a NetworkPolicy for each SSH address"
            ),
        };
        Problem::new(Reason::DeviceUnreachable, message).into()
    }
}
