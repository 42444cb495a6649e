//! Sources of the bearer token. Arguments and environment are none: other users can read them.

use std::fmt;
use std::io::{IsTerminal, Read};
use std::process::Stdio;

use kube::config::ExecConfig;
use serde::Deserialize;
use serde_json::json;
use tokio::io::AsyncReadExt;
use tokio::process::Command;

use crate::Failure;
use crate::cli::RouteArgs;

/// Longest token and longest output of a command, in bytes.
const MAX_TOKEN_BYTES: usize = 64 * 1024;

pub const ADVICE: &str = "for example --token-exec 'kubectl -n trawl-system create token SERVICEACCOUNT --audience trawl-artifact-gateway'";

/// A bearer token. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct Token(String);

impl Token {
    fn parse(source: &str, text: &str) -> Result<Self, Failure> {
        let text = text.trim();
        let token = match serde_json::from_str::<ExecCredential>(text) {
            Ok(credential) => credential.status.and_then(|status| status.token).ok_or_else(|| {
                Failure::new(format!("{source} gave an ExecCredential without a token")).hint(ADVICE)
            })?,
            Err(_) => text.to_owned(),
        };
        if token.is_empty() {
            return Err(Failure::new(format!("{source} gave no token")).hint(ADVICE));
        }
        if token.len() > MAX_TOKEN_BYTES || !token.bytes().all(|b| b.is_ascii_graphic()) {
            // The text may contain a token, so it is not shown.
            return Err(Failure::new(format!("{source} did not give exactly one token")).hint(ADVICE));
        }
        Ok(Self(token))
    }

    pub fn of_ticket(secret: String) -> Self {
        Self(secret)
    }

    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

#[derive(Deserialize)]
struct ExecCredential {
    status: Option<ExecStatus>,
}

#[derive(Deserialize)]
struct ExecStatus {
    token: Option<String>,
}

/// How to get a token when one is needed.
pub enum TokenSource {
    /// Read once.
    Given(Token),
    Shell(String),
    /// A ticket for each request, as the user of the kubeconfig.
    Kubeconfig,
}

impl TokenSource {
    /// By the flags, otherwise the kubeconfig. Reads standard input.
    pub fn choose(args: &RouteArgs) -> Result<Self, Failure> {
        if args.token_stdin {
            return Ok(Self::Given(read_stdin()?));
        }
        Ok(args.token_exec.clone().map_or(Self::Kubeconfig, Self::Shell))
    }
}

/// Runs the command of `--token-exec`.
pub async fn of_shell(text: &str) -> Result<Token, Failure> {
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(text);
    output_of("the command of --token-exec", command).await
}

/// Runs the exec plugin of the kubeconfig.
pub async fn of_plugin(config: &ExecConfig) -> Result<Token, Failure> {
    output_of("the exec plugin of the kubeconfig", plugin_command(config)?).await
}

fn read_stdin() -> Result<Token, Failure> {
    let stdin = std::io::stdin();
    if stdin.is_terminal() {
        return Err(Failure::usage("--token-stdin: standard input is a terminal").hint(
            "pipe the token: kubectl -n trawl-system create token SERVICEACCOUNT --audience trawl-artifact-gateway | trawlctl ...",
        ));
    }
    let mut text = String::new();
    let read = stdin
        .lock()
        .take(MAX_TOKEN_BYTES as u64 + 1024)
        .read_to_string(&mut text);
    read.map_err(|error| Failure::new(format!("--token-stdin: {error}")))?;
    Token::parse("standard input", &text)
}

fn plugin_command(config: &ExecConfig) -> Result<Command, Failure> {
    let name = config.command.as_deref().filter(|name| !name.is_empty());
    let name = name.ok_or_else(|| Failure::usage("the exec plugin of the kubeconfig names no command"))?;
    let mut command = Command::new(name);
    command.args(config.args.iter().flatten());
    for variable in config.env.iter().flatten() {
        if let (Some(name), Some(value)) = (variable.get("name"), variable.get("value")) {
            command.env(name, value);
        }
    }
    let version = config
        .api_version
        .as_deref()
        .unwrap_or("client.authentication.k8s.io/v1");
    let interactive = std::io::stdin().is_terminal();
    let mut spec = json!({"interactive": interactive});
    if let Some(cluster) = &config.cluster {
        spec["cluster"] = json!(cluster);
    }
    let info = json!({"apiVersion": version, "kind": "ExecCredential", "spec": spec});
    command.env("KUBERNETES_EXEC_INFO", info.to_string());
    Ok(command)
}

/// Runs the command and parses its output as a token. Kills the command when the future is dropped, but not its
/// children: that needs a process group, in which they could not prompt on the terminal.
async fn output_of(name: &str, mut command: Command) -> Result<Token, Failure> {
    command
        .stdin(Stdio::inherit())
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .kill_on_drop(true);
    let mut child = command
        .spawn()
        .map_err(|error| Failure::new(format!("{name} could not be started: {error}")))?;
    let mut text = String::new();
    let read = match child.stdout.take() {
        Some(out) => {
            out.take(MAX_TOKEN_BYTES as u64 + 1024)
                .read_to_string(&mut text)
                .await
        }
        None => Ok(0),
    };
    let status = child
        .wait()
        .await
        .map_err(|error| Failure::new(format!("{name}: {error}")))?;
    if !status.success() {
        return Err(Failure::new(format!("{name} failed: {status}")).hint("run it by itself to see why"));
    }
    read.map_err(|error| Failure::new(format!("{name}: {error}")))?;
    Token::parse(name, &text)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{sleep, timeout};

    use super::*;

    #[test]
    fn a_token_comes_bare_or_as_an_exec_credential() {
        assert_eq!(
            Token::parse("x", " abc.def \n").expect("token").expose(),
            "abc.def"
        );
        let credential = r#"{"kind":"ExecCredential","status":{"token":"abc"}}"#;
        assert_eq!(Token::parse("x", credential).expect("token").expose(), "abc");
    }

    #[test]
    fn what_is_no_token_is_refused_and_not_repeated() {
        for text in [
            "",
            " \n",
            "two words",
            "a\nb",
            r#"{"status":{}}"#,
            r#"{"status":null}"#,
            "s\u{e9}cret",
        ] {
            let failure = Token::parse("x", text).expect_err("refused");
            assert!(
                text.trim().is_empty() || !failure.to_string().contains(text.trim()),
                "{text:?}"
            );
        }
        assert!(Token::parse("x", &"a".repeat(MAX_TOKEN_BYTES + 1)).is_err());
    }

    #[tokio::test]
    async fn failed_token_command_gives_no_token() {
        let failure = of_shell("echo hush; exit 3").await.expect_err("failed");
        assert!(failure.to_string().contains("exit status: 3"), "{failure}");
        assert!(!failure.to_string().contains("hush"));
        let token = of_shell("printf abc").await.expect("token");
        assert_eq!(token.expose(), "abc");
    }

    #[tokio::test]
    async fn command_ends_when_nobody_waits_for_its_token() {
        let directory = tempfile::tempdir().expect("directory");
        let late = directory.path().join("late");
        let command = format!("sleep 2; touch {}", late.display());
        assert!(
            timeout(Duration::from_millis(200), of_shell(&command))
                .await
                .is_err()
        );
        sleep(Duration::from_secs(3)).await;
        assert!(!late.exists());
    }

    #[test]
    fn debug_output_does_not_show_the_token() {
        assert!(!format!("{:?}", Token("hush".into())).contains("hush"));
    }
}
