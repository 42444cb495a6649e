//! Runs the user's OpenSSH client.
//!
//! ssh has no option that takes a fingerprint, and a key that `ssh-keyscan` fetched would have come by another route than
//! the user's configuration chooses. So a `KnownHostsCommand` is the only source of host keys: ssh calls it with the key that
//! the server presents, before it authenticates, and the command repeats that key only if its fingerprint matches.

use std::io::{self, IsTerminal};
use std::process::Stdio;

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::process::Command;

use super::Host;
use crate::Failure;

const REMOTE_COMMAND: &str = "k3s kubectl config view --raw";
/// The kubeconfig of k3s has 3 KiB.
const MAX_OUTPUT: u64 = 256 << 10;
/// The exit code of ssh's own errors. All others are the remote command's.
const SSH_FAILED: i32 = 255;

/// These take precedence over the user's configuration.
const OPTIONS: [&str; 11] = [
    // A shared connection may have been opened without any check of the host key.
    "ControlPath=none",
    "NoHostAuthenticationForLocalhost=no",
    "FingerprintHash=sha256",
    "ClearAllForwardings=yes",
    "ForwardAgent=no",
    "ForwardX11=no",
    "PermitLocalCommand=no",
    "RemoteCommand=none",
    "RequestTTY=no",
    "ConnectTimeout=20",
    "ServerAliveInterval=10",
];

const PINNED_OPTIONS: [&str; 7] = [
    "StrictHostKeyChecking=yes",
    "UserKnownHostsFile=/dev/null",
    "GlobalKnownHostsFile=/dev/null",
    "VerifyHostKeyDNS=no",
    "UpdateHostKeys=no",
    "CheckHostIP=no",
    // ssh also calls it before it has a key, with another reason than HOSTNAME.
    r#"KnownHostsCommand=/bin/sh -c '[ "$1" = HOSTNAME ] || exit 0; echo "$2" >"$TRAWL_PRESENTED"; [ "$2" != "$TRAWL_FINGERPRINT" ] || echo "* $3 $4"' sh %I %f %t %K"#,
];

/// The SHA-256 fingerprint of a host key, as OpenSSH prints it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fingerprint(String);

impl Fingerprint {
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim().trim_end_matches('=');
        let is_base64 = |c: char| c.is_ascii_alphanumeric() || "+/".contains(c);
        match text.strip_prefix("SHA256:") {
            Some(hash) if hash.len() == 43 && hash.chars().all(is_base64) => Ok(Self(text.into())),
            _ => {
                Err("must be SHA256: and 43 letters, digits, + or /, as the sensor's console shows it".into())
            }
        }
    }
}

/// A message of ssh that decides the advice. ssh exits with [`SSH_FAILED`] for all its errors, so only the text tells them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SshError {
    HostKeyUnknown,
    HostKeyRefused,
    PermissionDenied,
    /// OpenSSH before 8.5 has no `KnownHostsCommand`.
    TooOld,
}

impl SshError {
    fn of(line: &str) -> Option<Self> {
        match () {
            () if line.contains("Host key verification failed") => Some(Self::HostKeyRefused),
            () if line.contains("host key is known") => Some(Self::HostKeyUnknown),
            () if line.contains("Permission denied") => Some(Self::PermissionDenied),
            () if line.contains("knownhostscommand") => Some(Self::TooOld),
            () => None,
        }
    }
}

/// The `HostName` that the user's configuration gives to a name, since DNS does not know such aliases.
pub async fn real_host(host: &Host) -> Result<Host, Failure> {
    if matches!(host, Host::Address(_)) {
        return Ok(host.clone());
    }
    let mut command = ssh();
    command
        .args(["-G", "--", &host.to_string()])
        .stderr(Stdio::inherit());
    let output = command.output().await.map_err(cannot_run)?;
    let settings = String::from_utf8_lossy(&output.stdout);
    let name = settings.lines().find_map(|line| line.strip_prefix("hostname "));
    let name = name.ok_or_else(|| {
        Failure::usage(format!("ssh -G {host} names no host")).hint("check your SSH configuration")
    })?;
    Host::parse(name)
        .map_err(|why| Failure::usage(format!("the HostName of {host} in your SSH configuration {why}")))
}

/// What the sensor prints as its kubeconfig.
pub async fn fetch_kubeconfig(host: &Host, fingerprint: Option<&Fingerprint>) -> Result<Vec<u8>, Failure> {
    let record = tempfile::NamedTempFile::new()
        .map_err(|error| Failure::new(format!("cannot create a temporary file: {error}")))?;
    let mut command = ssh();
    command.args(OPTIONS.map(|option| format!("-o{option}")));
    match fingerprint {
        Some(Fingerprint(wanted)) => command
            .args(PINNED_OPTIONS.map(|option| format!("-o{option}")))
            .env("TRAWL_FINGERPRINT", wanted)
            .env("TRAWL_PRESENTED", record.path()),
        None if io::stdin().is_terminal() => command.arg("-oStrictHostKeyChecking=ask"),
        None => command.arg("-oStrictHostKeyChecking=yes"),
    };
    command.args(["--", &host.to_string(), REMOTE_COMMAND]);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(cannot_run)?;
    let (stdout, stderr) = child
        .stdout
        .take()
        .zip(child.stderr.take())
        .expect("both are piped");
    let errors = tokio::spawn(forward_messages(stderr, fingerprint.is_some()));

    let mut answer = Vec::new();
    stdout
        .take(MAX_OUTPUT + 1)
        .read_to_end(&mut answer)
        .await
        .map_err(cannot_run)?;
    if answer.len() as u64 > MAX_OUTPUT {
        return Err(Failure::new(format!(
            "the answer of {host} is not a kubeconfig: it is larger than {} KiB",
            MAX_OUTPUT >> 10
        )));
    }
    let status = child.wait().await.map_err(cannot_run)?;
    // The helper of a ProxyCommand can outlive ssh, and keep the pipe open.
    let errors = tokio::time::timeout(std::time::Duration::from_secs(2), errors).await;
    let errors = errors.ok().and_then(Result::ok).unwrap_or_default();
    let presented = std::fs::read_to_string(record.path()).unwrap_or_default();
    judge(host, fingerprint, presented.trim(), status.code(), &errors)?;
    Ok(answer)
}

/// Whether a run of ssh can be trusted and has succeeded. `presented` is empty if the `KnownHostsCommand` saw no key.
fn judge(
    host: &Host,
    fingerprint: Option<&Fingerprint>,
    presented: &str,
    code: Option<i32>,
    errors: &[SshError],
) -> Result<(), Failure> {
    match (fingerprint, code) {
        (Some(Fingerprint(wanted)), _) if !presented.is_empty() && presented != wanted => Err(Failure::new(format!(
            "the host key of {host} has the fingerprint {presented}, not {wanted}; nothing was changed"
        ))
        .hint("compare both with the sensor's console; if it shows the fingerprint that you gave, another machine answers at this address")),
        (Some(_), Some(0)) if presented.is_empty() => Err(Failure::new(format!(
            "ssh did not check the host key of {host}; nothing was changed"
        ))
        .hint("use OpenSSH, and turn GSSAPIKeyExchange off for this host")),
        (_, Some(0)) => Ok(()),
        (None, Some(SSH_FAILED)) if errors.contains(&SshError::HostKeyRefused) => Err(Failure::new(format!(
            "the host key of {host} is not in known_hosts, or has changed; nothing was changed"
        ))
        .hint("add --fingerprint SHA256:... as the sensor's console shows it")),
        (_, Some(SSH_FAILED) | None) => {
            let hint = if errors.contains(&SshError::PermissionDenied) {
                "your public key must be in sshKeys of the sensor's trawl.json"
            } else if errors.contains(&SshError::TooOld) {
                "--fingerprint needs OpenSSH 8.5 or newer"
            } else {
                "check the address and the status on the sensor's console"
            };
            Err(Failure::new(format!("ssh root@{host} failed; nothing was changed")).hint(hint))
        }
        (_, Some(code)) => Err(Failure::new(format!(
            "'{REMOTE_COMMAND}' failed on {host} with exit code {code}; nothing was changed"
        ))
        .hint("check that this is a sensor with an embedded control plane, and the status on its console")),
    }
}

/// Prints messages as they come, since one may ask to touch a security key, and returns the errors among them.
async fn forward_messages(stderr: impl AsyncRead + Unpin, is_pinned: bool) -> Vec<SshError> {
    let mut lines = BufReader::new(stderr.take(MAX_OUTPUT)).split(b'\n');
    let mut errors = Vec::new();
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = trawl_api::clean(String::from_utf8_lossy(&line).trim_end(), 500);
        let error = SshError::of(&line);
        // ssh calls a key with the wrong fingerprint unknown.
        if !(is_pinned && matches!(error, Some(SshError::HostKeyRefused | SshError::HostKeyUnknown))) {
            eprintln!("{line}");
        }
        errors.extend(error);
    }
    errors
}

fn ssh() -> Command {
    let mut command = Command::new("ssh");
    command
        .args(["-l", "root"])
        .stdin(Stdio::null())
        .kill_on_drop(true);
    command
}

fn cannot_run(error: io::Error) -> Failure {
    Failure::new(format!("cannot run ssh: {error}")).hint("install the OpenSSH client")
}

#[cfg(test)]
mod tests {
    use super::*;

    const FINGERPRINT: &str = "SHA256:uNiVztksCsDhcc0u9e8BujQXVUpKZIDTMczCvj3tD2s";

    #[test]
    fn only_whole_sha256_fingerprints_are_accepted() {
        assert_eq!(
            Fingerprint::parse(&format!("{FINGERPRINT}=")),
            Ok(Fingerprint(FINGERPRINT.into()))
        );
        for text in [
            "",
            "NONE",
            "MD5:16:27:ac",
            &FINGERPRINT[7..],
            &FINGERPRINT[..49],
            &FINGERPRINT.replace('u', " "),
        ] {
            assert!(Fingerprint::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn success_without_a_checked_key_is_refused() {
        let (host, wanted) = (Host::Name("a".into()), Fingerprint(FINGERPRINT.into()));
        assert!(judge(&host, Some(&wanted), FINGERPRINT, Some(0), &[]).is_ok());
        assert!(judge(&host, Some(&wanted), "", Some(0), &[]).is_err());
        assert!(judge(&host, Some(&wanted), "SHA256:other", Some(0), &[]).is_err());
    }

    #[test]
    fn messages_of_openssh_are_classified() {
        for (line, error) in [
            (
                "No ED25519 host key is known for a and you have requested strict checking.",
                Some(SshError::HostKeyUnknown),
            ),
            ("Host key verification failed.", Some(SshError::HostKeyRefused)),
            (
                "root@a: Permission denied (publickey).",
                Some(SshError::PermissionDenied),
            ),
            (
                "command-line: line 0: Bad configuration option: knownhostscommand",
                Some(SshError::TooOld),
            ),
            ("ssh: connect to host a port 22: Connection refused", None),
        ] {
            assert_eq!(SshError::of(line), error, "{line}");
        }
    }
}
