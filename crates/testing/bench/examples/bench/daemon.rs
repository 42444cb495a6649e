//! captured as a daemon, with an attached interface and any number of captures on it.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use trawl_control::{
    Attach, Attachment, AttachmentStatus, CancelHandle, Capture, ChecksumAlgorithm, Client, ContextRequest,
    ExportFlow, InterfaceSpec, Replies, Reply, Source, Started, StopReason, TapIdentity,
};

use crate::Outcome;
use crate::network::BenchNetwork;

/// How captured listens to the interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listen {
    /// As for a mirror port, by the backend that captured chooses.
    Mirror,
    /// Beside the machine that uses the interface: always by AF_PACKET.
    Node,
}

pub struct Daemon {
    pub child: Child,
    client: Client,
    runtime: tokio::runtime::Runtime,
    attachment: Option<Attachment>,
    captures: Vec<Running>,
}

struct Running {
    replies: Replies,
    cancel: CancelHandle,
    file: PathBuf,
}

pub fn tap() -> TapIdentity {
    TapIdentity {
        namespace: "trawl-system".into(),
        name: "bench".into(),
        uid: "bench".into(),
    }
}

fn capture_request(filter: &str, pre_trigger_ms: u64) -> Capture {
    Capture {
        tap: tap(),
        filter: Some(filter.to_owned()).filter(|filter| !filter.is_empty()),
        filter_tunnels: false,
        drop_duplicates: false,
        duration_ms: 3_600_000,
        max_size_bytes: 1 << 30,
        snaplen: 0,
        trigger_ns: None,
        pre_trigger_ms,
        comments: vec![],
        checksum: ChecksumAlgorithm::Crc32,
        event: None,
        tunnel_port: None,
        flow_starts: false,
        priority: None,
    }
}

impl Daemon {
    /// Starts the daemon, attaches the interface, and starts a capture for each filter.
    pub fn start(
        network: &BenchNetwork,
        captured: &Path,
        listen: Listen,
        filters: &[String],
    ) -> Outcome<Self> {
        let mut daemon = Self::start_with(network, captured, listen, &[])?;
        daemon.start_captures(network, filters)?;
        Ok(daemon)
    }

    /// Starts the daemon with these options of `serve`, and attaches the interface.
    pub fn start_with(
        network: &BenchNetwork,
        captured: &Path,
        listen: Listen,
        options: &[String],
    ) -> Outcome<Self> {
        let mut daemon = Self::serve(network, captured, options)?;
        daemon.attach(network, listen)?;
        Ok(daemon)
    }

    /// Starts the daemon without an interface.
    pub fn serve(network: &BenchNetwork, captured: &Path, options: &[String]) -> Outcome<Self> {
        let socket = network.path("captured.sock");
        let _ = std::fs::remove_file(&socket);
        let mut command = network.command();
        command
            .arg(captured)
            .args(["serve", "--socket-group", "0", "--socket"])
            .arg(&socket)
            .args(options);
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let began = Instant::now();
        while std::os::unix::net::UnixStream::connect(&socket).is_err() {
            if began.elapsed() > Duration::from_secs(10) {
                return Err("captured does not listen".into());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        Ok(Self {
            child,
            client: Client::new(&socket),
            runtime,
            attachment: None,
            captures: vec![],
        })
    }

    pub fn attach(&mut self, network: &BenchNetwork, listen: Listen) -> Outcome<()> {
        self.attach_with(network, listen, None)
    }

    pub fn attach_with(
        &mut self,
        network: &BenchNetwork,
        listen: Listen,
        flows_on_disk: Option<bool>,
    ) -> Outcome<()> {
        let interface = InterfaceSpec {
            interface: network.near.clone(),
            promiscuous: true,
        };
        let source = match listen {
            Listen::Mirror => Source::MirrorInterface(interface),
            Listen::Node => Source::NodeInterface(interface),
        };
        let attach = Attach {
            flows_on_disk,
            ..Attach::new(tap(), source)
        };
        self.attachment = Some(self.runtime.block_on(self.client.attach(attach))?);
        Ok(())
    }

    pub fn request<T>(&self, request: impl AsyncFnOnce(&Client) -> T) -> T {
        self.runtime.block_on(request(&self.client))
    }

    /// Writes the archived flow of an event into a file.
    pub fn export(&self, fingerprint: String, context: Option<ContextRequest>, path: &Path) -> Outcome<()> {
        let capture = Capture {
            max_size_bytes: 64 << 20,
            ..capture_request("", 0)
        };
        self.request(async |client| {
            let request = ExportFlow {
                fingerprint,
                capture,
                context,
                context_exclusion: None,
            };
            let (mut replies, _cancel) = client.export_flow(request, File::create(path)?).await?;
            while let Some(reply) = replies.next().await? {
                if matches!(reply, Reply::Ended(_)) {
                    return Ok(());
                }
            }
            Err("an export ended without a summary".into())
        })
    }

    /// Starts a capture for each filter.
    pub fn start_captures(&mut self, network: &BenchNetwork, filters: &[String]) -> Outcome<()> {
        for (i, filter) in filters.iter().enumerate() {
            self.capture(network.path(&format!("capture-{i}")), filter, 0)?;
        }
        std::thread::sleep(Duration::from_millis(100));
        Ok(())
    }

    /// Starts a capture that begins so many milliseconds ago.
    pub fn capture(&mut self, path: PathBuf, filter: &str, pre_trigger_ms: u64) -> Outcome<Started> {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .open(&path)?;
        let request = capture_request(filter, pre_trigger_ms);
        let running = self.runtime.block_on(async {
            let (mut replies, cancel) = self.client.capture(request, &file).await?;
            loop {
                match replies.next().await? {
                    Some(Reply::Started(started)) => {
                        return Ok((
                            started,
                            Running {
                                replies,
                                cancel,
                                file: path,
                            },
                        ));
                    }
                    Some(_) => {}
                    None => {
                        return Err::<_, Box<dyn std::error::Error>>(
                            "a capture ended before it started".into(),
                        );
                    }
                }
            }
        });
        let (started, running) = running?;
        self.captures.push(running);
        Ok(started)
    }

    /// The status of the interface.
    pub fn status(&self) -> Outcome<AttachmentStatus> {
        let status = self.runtime.block_on(self.client.status())?;
        status
            .attachments
            .into_iter()
            .next()
            .ok_or_else(|| "captured has no interface attached".into())
    }

    /// Ends all captures and returns their finished files.
    pub fn finish_captures(&mut self) -> Outcome<Vec<PathBuf>> {
        let mut files = vec![];
        for mut running in self.captures.drain(..) {
            self.runtime.block_on(async {
                running.cancel.cancel()?;
                while let Some(reply) = running.replies.next().await? {
                    match reply {
                        Reply::Ended(ended) if ended.stop_reason == StopReason::Cancelled => return Ok(()),
                        Reply::Ended(ended) => {
                            return Err(format!(
                                "a capture ended by itself ({:?}); try fewer --seconds",
                                ended.stop_reason
                            )
                            .into());
                        }
                        _ => {}
                    }
                }
                Err::<_, Box<dyn std::error::Error>>("a capture ended without a summary".into())
            })?;
            files.push(running.file);
        }
        Ok(files)
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let _ = self.child.wait();
        for running in &self.captures {
            let _ = std::fs::remove_file(&running.file);
        }
    }
}
