//! Programs that are run to their end.

use std::process::{Command, Stdio};
use std::time::Duration;

use tokio::io::AsyncWriteExt;

/// Exit code and output of a program.
#[derive(Debug)]
pub struct Finished {
    pub code: i32,
    pub out: String,
    pub err: String,
}

/// kubectl in the namespace of the installation, for [`shell`].
pub const KUBECTL: &str = "\"$TRAWL_KUBECTL\" -n trawl-system";

/// A command that sees no kubeconfig of the caller.
pub fn isolated(program: &str) -> Command {
    let mut command = Command::new(program);
    command
        .env_remove("KUBECONFIG")
        .env("HOME", "/nonexistent")
        .stdin(Stdio::null());
    command
}

/// Runs a script of bash, which must succeed, and returns its output.
pub async fn shell(script: &str) -> anyhow::Result<String> {
    let output = tokio::process::Command::new("bash")
        .args(["-ec", script])
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await?;
    anyhow::ensure!(
        output.status.success(),
        "{script}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?.trim().into())
}

/// Does what [`shell`] does, for a script that restarts servers of the installation. `dev/test` would take them for
/// leftovers of the step if they carried its mark; it brings them down with the area.
pub async fn shell_outliving_step(script: &str) -> anyhow::Result<String> {
    shell(&format!("unset \"${{!TRAWL_TEST_STEP_@}}\"; {script}")).await
}

/// Runs a program, which must succeed, and returns its output. Blocks.
pub fn output(program: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let output = isolated(program)
        .args(arguments)
        .output()
        .map_err(|error| anyhow::anyhow!("cannot run {program}: {error}"))?;
    anyhow::ensure!(
        output.status.success(),
        "{program} {}: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8(output.stdout)?)
}

pub async fn run(command: Command) -> Finished {
    finish(command, None).await
}

pub async fn run_with_input(command: Command, input: &str) -> Finished {
    finish(command, Some(input.to_owned())).await
}

async fn finish(command: Command, input: Option<String>) -> Finished {
    let mut command = tokio::process::Command::from(command);
    if input.is_some() {
        command.stdin(Stdio::piped());
    }
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn().expect("start");
    let run = async move {
        if let (Some(input), Some(mut stdin)) = (input, child.stdin.take()) {
            // A program that refuses its arguments ends without reading; its exit code tells.
            let _ = stdin.write_all(input.as_bytes()).await;
        }
        child.wait_with_output().await.expect("output")
    };
    let output = tokio::time::timeout(Duration::from_secs(90), run)
        .await
        .expect("an end in time");
    Finished {
        code: output.status.code().expect("exit code"),
        out: String::from_utf8(output.stdout).expect("text"),
        err: String::from_utf8(output.stderr).expect("text"),
    }
}
