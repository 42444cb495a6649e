//! `trawlctl ui`: pages about an installation or a capture file, served to the user's own browser.
//!
//! | Module | Duty |
//! |---|---|
//! | `guard`, `peer`, `server` | who may ask, and the routes |
//! | `ssh` | how a user on another machine reaches the pages |
//! | `cluster`, `file`, `import` | what can be shown: an installation, a capture file, and the records of files |
//! | `connection`, `watch` | the client, and one cache for each kind |
//! | `rates`, `decisions`, `capture_row` | what the caches keep of taps, policies and captures |
//! | `download`, `ledger`, `cached` | what is fetched on demand |
//! | `search_form`, `cut` | what a user searches for, and the capture for a record |
//! | `look` | which capture a transcript comes from |
//! | `flow_search` | what a user searches for in a list of flows or captures |
//! | `mute_form` | what a user types to mute a rule |
//! | `pages`, `html`, `chart` | HTML and SVG from all that, without I/O |
//! | `report`, `handover` | `trawlctl capture report` and `trawlctl capture handover` |
#![forbid(unsafe_code)]

mod cached;
mod capture_row;
mod chart;
mod cluster;
mod connection;
mod cut;
mod decisions;
mod download;
mod file;
mod flow_search;
mod guard;
pub mod handover;
mod html;
mod hunt;
mod import;
mod keep;
mod ledger;
mod mute_form;
mod pages;
mod peer;
mod rates;
mod record_captures;
pub mod report;
mod rule_names;
mod search_form;
mod server;
mod ssh;
#[doc(hidden)]
pub mod status_pages;
mod temporary_capture;
mod watch;

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use trawl_client::cli::{ClusterArgs, UiArgs};
use trawl_client::trust::Trust;
use trawl_client::{Failure, output};

use guard::Session;
pub use hunt::HuntInFile;
pub use import::FileArgument;
pub use pages::transcript::TranscriptQuery;
use search_form::{Input, SearchForm, SearchPage};

/// Serves until the process is interrupted. `file` stands for `args.file`.
pub async fn run(
    cluster_args: &ClusterArgs,
    args: UiArgs,
    file: Option<FileArgument<'_>>,
) -> Result<(), Failure> {
    args.tunnel_ports.configure();
    let port = args.port.unwrap_or(0);
    let unbound = |error| {
        Failure::usage(format!("cannot listen on 127.0.0.1:{port}: {error}"))
            .hint("choose another --port, or leave it out for a free one")
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .await
        .map_err(unbound)?;
    let first_page = args
        .open
        .map(|id| SearchForm::new(SearchPage::Record).with(Input::Id, id).link());
    let session = Arc::new(Session::new(
        listener.local_addr().map_err(unbound)?.port(),
        first_page,
    )?);
    let ledger = ledger::Ledger::open(&args.ledger)?;
    let import = import::Import::default();
    let routes = match file {
        Some(FileArgument {
            path,
            is_capture: true,
            hunt,
            ..
        }) => {
            let trust = Trust::optional(&args.gateway.trust, cluster_args)?;
            let capture = file::CaptureFile::open(path.into(), args.manifest, trust, ledger)?;
            server::file_routes(path, Some(capture), import.clone(), hunt.clone())
        }
        Some(ref opened @ FileArgument { path, hunt, .. }) => {
            if args.manifest.is_some() || !args.gateway.trust.manifest_key.is_empty() {
                return Err(Failure::usage(
                    "--manifest and --manifest-key apply only to a single capture file",
                )
                .hint("check the signature with trawlctl capture verify"));
            }
            import.run(opened).await?;
            server::file_routes(path, None, import.clone(), hunt.clone())
        }
        None => {
            server::cluster_routes(cluster::LiveCluster::start(cluster_args, args.gateway, ledger).await?)
        }
    };
    let listen = |kind| signal(kind).map_err(|error| Failure::new(format!("cannot handle signals: {error}")));
    let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
    output::line(&session.link())?;
    eprintln!("This link opens Trawl with your permissions; do not share it. Ctrl-C stops the server.");
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let remote = ssh::RemoteLogin::detect(variable);
    if let Some(login) = &remote {
        eprintln!("{}", login.advice(listener.local_addr().map_err(unbound)?.port()));
    }
    let has_browser = remote.is_none() || variable("BROWSER").or(variable("DISPLAY")).is_some();
    if !args.no_browser && has_browser && peer::is_supported() {
        tokio::spawn(open_browser(Arc::clone(&session)));
    }
    let service = server::guarded(routes, session).into_make_service_with_connect_info::<SocketAddr>();
    tokio::select! {
        result = axum::serve(listener, service) => {
            result.map_err(|error| Failure::new(format!("the server has stopped: {error}")))
        }
        never = import.run_on_demand(file.as_ref()) => match never {},
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}

async fn open_browser(session: Arc<Session>) {
    let program = std::env::var("BROWSER").ok().filter(|name| !name.is_empty());
    let program = program.as_deref().unwrap_or("xdg-open");
    // In a process group of its own, so that Ctrl-C does not end a browser that this has started.
    let status = tokio::process::Command::new(program)
        .arg(session.browser_link())
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    let problem = match status.await {
        Ok(status) if status.success() => return,
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    session.revoke_browser_link();
    eprintln!("warning: {program} did not open a browser ({problem}); open the link above yourself");
}
