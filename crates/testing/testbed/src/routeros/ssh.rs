//! The SSH server of the stand-in: exec channels only.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use russh::keys::PrivateKey;
use russh::server::{self, Auth, ChannelOpenHandle, Msg, Session, VerifiedPublicKey};
use russh::{Channel, ChannelId, SshId, cipher, mac};
use tokio::net::TcpStream;

use super::device::latin1;
use super::{Device, Fault, Quirk, Shared, console};

pub async fn serve(stream: TcpStream, device: Shared) -> Result<()> {
    let mut config = server::Config {
        server_id: SshId::Standard("SSH-2.0-ROSSSH".into()),
        keys: vec![device.lock().keys.host_key.clone()],
        auth_rejection_time: Duration::ZERO,
        ..server::Config::default()
    };
    if device.lock().has(Quirk::WeakCrypto) {
        config.preferred.cipher = vec![cipher::AES_128_CTR].into();
        // RouterOS offers hmac-sha1 and hmac-md5, which this build of russh lacks.
        config.preferred.mac = vec![mac::NONE].into();
    }
    server::run_stream(Arc::new(config), stream, Connection(device))
        .await?
        .await
}

struct Connection(Shared);

impl Connection {
    fn login(&self, user: &str, is_valid: impl FnOnce(&Device) -> bool) -> Result<Auth> {
        let mut device = self.0.lock();
        // Options of the console follow a plus.
        let username = user.split('+').next().unwrap_or_default();
        Ok(if device.login(username) && is_valid(&device) {
            Auth::Accept
        } else {
            Auth::reject()
        })
    }
}

impl server::Handler for Connection {
    type Error = anyhow::Error;

    async fn auth_password(&mut self, user: &str, password: &str) -> Result<Auth> {
        self.login(user, |device| {
            device.has(Quirk::NoUserKey) && password == device.keys.password
        })
    }

    async fn auth_publickey(&mut self, user: &str, offered: VerifiedPublicKey<'_>) -> Result<Auth> {
        let key = PrivateKey::from_openssh(&self.0.lock().keys.user_key)?;
        self.login(user, |device| {
            let is_supported = key.algorithm().is_rsa() || device.model.is_at_least(7, 12);
            is_supported
                && !device.has(Quirk::NoUserKey)
                && key.public_key().key_data() == offered.public_key.key_data()
        })
    }

    async fn channel_open_session(
        &mut self,
        _: Channel<Msg>,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<()> {
        reply.accept().await;
        Ok(())
    }

    async fn shell_request(&mut self, channel: ChannelId, session: &mut Session) -> Result<()> {
        session.channel_success(channel)?;
        finish(
            channel,
            session,
            b"The stand-in has no interactive console; give ssh a command.\r\n".into(),
        )
    }

    async fn exec_request(&mut self, channel: ChannelId, line: &[u8], session: &mut Session) -> Result<()> {
        session.channel_success(channel)?;
        match console::run(&mut self.0.lock(), &String::from_utf8_lossy(line)) {
            Ok(text) | Err(Fault::Error(text)) => finish(channel, session, latin1(&text)),
            Err(Fault::Answer(output)) => finish(channel, session, output),
            Err(Fault::Hang) => Ok(()),
            Err(Fault::Disconnect) => bail!("a fault closes the connection"),
        }
    }
}

/// The exit status is 0 after an error too.
fn finish(channel: ChannelId, session: &mut Session, output: Vec<u8>) -> Result<()> {
    if !output.is_empty() {
        session.data(channel, output)?;
    }
    session.exit_status_request(channel, 0)?;
    session.eof(channel)?;
    Ok(session.close(channel)?)
}
