//! Opens the rings of an interface, and turns failures into replies.

use std::time::{Duration, Instant};

use trawl_control::{CaptureMode, ErrorCode, ErrorReply, InterfaceSpec, NicVerdict, Source};
use trawl_dataplane::nic::{self, Purpose, Repairs};
use trawl_dataplane::ring::{RingOptions, mirror, tpacket};
use trawl_dataplane::sys::interface_state::{self, InterfaceState};
use trawl_dataplane::{
    Engine, EngineError, History, InterfaceName, MirrorInterface, NodeInterface, OpenError, cpu,
};

use crate::cli::RingArgs;
use crate::mirror_lock::MirrorLock;
use crate::{privileges, settings_directory};

/// How long a daemon that is ending may keep an interface.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Ring options of the command line.
pub(crate) fn ring_options(args: &RingArgs) -> RingOptions {
    RingOptions {
        history_bytes: args.history,
        history_age: None,
        node_threads: args.node_threads,
        busy_poll_us: args.busy_poll,
        backend: args.backend,
    }
}

/// The source that the options of a command name: a node interface when the machine itself uses it (`node`), else a
/// mirror interface.
pub(crate) fn source(name: &InterfaceName, node: bool) -> Source {
    let spec = InterfaceSpec {
        interface: name.to_string(),
        promiscuous: true,
    };
    if node {
        Source::NodeInterface(spec)
    } else {
        Source::MirrorInterface(spec)
    }
}

/// The validated interface name of a source.
pub(crate) fn interface_name(source: &Source) -> Result<InterfaceName, ErrorReply> {
    let name = source.spec().interface.parse::<InterfaceName>();
    name.map_err(|e| unavailable(format!("source.interface is {e}")))
}

/// An open interface.
pub(crate) struct OpenInterface {
    pub engine: Engine,
    /// Whether the other backend could read it too.
    pub has_alternative: bool,
    pub nic: Vec<NicVerdict>,
    /// Changed NIC settings, to be reverted when the interface is closed.
    pub repairs: Option<Repairs>,
    /// To be dropped after that.
    pub lock: Option<MirrorLock>,
}

/// The former opening of a mirror interface whose receive modes are compared because it lost packets.
pub(crate) struct LosingMode {
    pub mode: CaptureMode,
    /// Stay in place: to revert and repeat them takes the link of some NICs down, so that there is no traffic to compare.
    pub repairs: Option<Repairs>,
}

/// Refuses what [`interface`] would refuse, as far as that shows without changing the interface. Returns its state.
pub(crate) fn check(
    source: &Source,
    name: &InterfaceName,
    ring: &RingOptions,
) -> Result<InterfaceState, ErrorReply> {
    let state = interface_state(name)?;
    let checked = match source {
        Source::MirrorInterface(_) => {
            if let Some(reason) = nic::mirror_conflict(name) {
                return Err(unavailable(reason));
            }
            if privileges::missing().iter().any(|name| *name != "CAP_IPC_LOCK") {
                let (interface, step) = (name.to_string(), "open AF_XDP sockets");
                return Err(open_error(&OpenError::NotPermitted { interface, step }));
            }
            mirror::check(&MirrorInterface(name.clone()), ring)
        }
        Source::NodeInterface(_) => tpacket::check(name, ring),
    };
    checked.map_err(|e| open_error(&e))?;
    Ok(state)
}

/// Opens the rings that belong to the kind of source, with memory and threads on the NUMA node of the NIC. Blocks, for
/// seconds when a queue is busy.
pub(crate) fn interface(
    source: &Source,
    name: &InterfaceName,
    ring: &RingOptions,
    losing: Option<LosingMode>,
) -> Result<OpenInterface, ErrorReply> {
    check(source, name, ring)?;
    let _near = cpu::move_near(name);
    let history = History::new(name, ring).map_err(|e| open_error(&e))?;
    match source {
        Source::MirrorInterface(_) => mirror(name, (ring, &history), losing),
        Source::NodeInterface(spec) => {
            let node = NodeInterface {
                name: name.clone(),
                promiscuous: spec.promiscuous,
            };
            let opened = tpacket::open(&node, ring).map_err(|e| open_error(&e))?;
            Ok(OpenInterface {
                engine: Engine::start(opened, &history).map_err(|e| engine_error(&e))?,
                has_alternative: false,
                nic: nic::check(name, Purpose::Node),
                repairs: None,
                lock: None,
            })
        }
    }
}

/// Reads an interface that is to be opened.
pub(crate) fn interface_state(name: &InterfaceName) -> Result<InterfaceState, ErrorReply> {
    let state = interface_state::by_name(name)
        .map_err(|e| unavailable(format!("cannot read the state of interface {name}: {e}")))?;
    state.ok_or_else(|| open_error(&OpenError::NoSuchInterface(name.to_string())))
}

fn mirror(
    name: &InterfaceName,
    (ring, history): (&RingOptions, &History),
    losing: Option<LosingMode>,
) -> Result<OpenInterface, ErrorReply> {
    let lock = wait_until_free(name)?;
    let interface = MirrorInterface(name.clone());
    let (lost, repairs) = losing.map_or((None, None), |losing| (Some(losing.mode), losing.repairs));
    // Before the rings are opened, because some drivers reset their queues when settings change. After `check`, because
    // such a change takes the link of some NICs down for a moment.
    let prepare = || nic::prepare(&interface, ring.busy_poll_us.is_some(), settings_directory::get());
    let repairs = repairs.unwrap_or_else(prepare);
    let mut opened = mirror::open(&interface, ring, lost).map_err(|e| open_error(&e))?;
    opened.rings.refusals.extend_from_slice(&repairs.notes);
    let engine = Engine::start(opened.rings, history).map_err(|e| engine_error(&e))?;
    Ok(OpenInterface {
        has_alternative: opened.has_alternative,
        nic: repairs.check(engine.mode(), engine.tagged_frames()),
        engine,
        repairs: Some(repairs),
        lock: Some(lock),
    })
}

/// Waits for a daemon that is ending, and locks the interface. An XDP program that stays is never replaced, because it may
/// be in use.
fn wait_until_free(name: &InterfaceName) -> Result<MirrorLock, ErrorReply> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        let state = interface_state(name)?;
        let obstacle = match (state.xdp_program, MirrorLock::try_acquire(state.index)) {
            (None, Some(lock)) => return Ok(lock),
            (Some(id), _) => foreign_program(name.as_str(), id),
            (None, None) => format!(
                "interface {name} is read by another trawl-captured process; end it, or share the interface through the \
                 daemon with `trawl-captured attach`"
            ),
        };
        if Instant::now() > deadline {
            return Err(unavailable(obstacle));
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Says that an interface has the XDP program of another process, and what to do.
pub(crate) fn foreign_program(name: &str, id: u32) -> String {
    format!(
        "interface {name} has XDP program {id} of another process; find its owner with `bpftool prog show id {id}`, and if \
         it is unused remove it with `ip link set {name} xdp off`"
    )
}

fn open_error(error: &OpenError) -> ErrorReply {
    let mut message = error.to_string();
    let is_about_permissions = !matches!(
        error,
        OpenError::NoSuchInterface(_) | OpenError::NotEthernet(_) | OpenError::NoMemory { .. }
    );
    if is_about_permissions {
        message += &privileges::missing_hint();
    }
    unavailable(message)
}

fn unavailable(message: String) -> ErrorReply {
    ErrorReply::for_field(ErrorCode::InterfaceUnavailable, "source.interface", message)
}

pub(crate) fn engine_error(error: &EngineError) -> ErrorReply {
    let (code, field) = match error {
        EngineError::NoRoom { .. } => (ErrorCode::InvalidBounds, "maxSizeBytes"),
        EngineError::Start(_) => (ErrorCode::Internal, "source"),
        EngineError::Future { .. } => (ErrorCode::InvalidBounds, "triggerNs"),
        EngineError::TooManyHolds => (ErrorCode::TooManyCaptures, "tap"),
        EngineError::Gone => (ErrorCode::InterfaceUnavailable, "tap"),
    };
    ErrorReply::for_field(code, field, error.to_string())
}
