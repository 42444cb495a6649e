//! Opens the rings of the interfaces of a tap, and turns failures into replies.

use std::ops::Range;
use std::time::{Duration, Instant};

use trawl_control::{CaptureMode, ErrorCode, ErrorReply, Source};
use trawl_dataplane::nic::{self, Repairs};
use trawl_dataplane::ring::{RingOptions, mirror, tpacket};
use trawl_dataplane::sys::carrier::{self, NEGOTIATION_TIMEOUT};
use trawl_dataplane::sys::interface_state::{self, InterfaceState};
use trawl_dataplane::{
    Engine, EngineError, History, InterfaceName, MirrorInterface, NodeInterface, OpenError, cpu,
};
use trawl_filter::Exclusion;

use crate::attachment::interfaces::Interfaces;
use crate::attachment::mirror_lock::MirrorLock;
use crate::attachment::settings_directory;
use crate::privileges;

/// How long a daemon that is ending may keep an interface.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// An open interface.
pub(crate) struct OpenInterface {
    /// Its queues among those of the engine.
    pub queues: Range<usize>,
    pub mode: CaptureMode,
    /// Whether the backends may be compared on it later.
    pub has_alternative: bool,
    /// Absent for a node interface.
    pub mirror: Option<PreparedMirror>,
}

/// A mirror interface that this process has taken.
pub(crate) struct PreparedMirror {
    /// Changed NIC settings, to be reverted when the interface is closed.
    pub repairs: Repairs,
    /// To be dropped after that.
    pub lock: MirrorLock,
}

/// The former opening of a mirror interface whose receive modes are compared because it lost packets.
pub(crate) struct LosingMode {
    pub mode: CaptureMode,
    /// Stay in place: to revert and repeat them takes the link of some NICs down, so that there is no traffic to compare.
    pub repairs: Option<Repairs>,
}

/// Refuses what [`interfaces`] would refuse, as far as that shows without changing any. Returns the state of each.
pub(crate) fn check(interfaces: &Interfaces, ring: &RingOptions) -> Result<Vec<InterfaceState>, ErrorReply> {
    let each = interfaces.names().iter();
    let states = each.map(|name| check_one(name, interfaces.is_mirror(), ring));
    let states: Vec<_> = states.collect::<Result<_, _>>()?;
    for (at, state) in states.iter().enumerate() {
        if let Some(first) = states[..at].iter().position(|other| other.index == state.index) {
            let [first, second] = [first, at].map(|at| &interfaces.names()[at]);
            return Err(unavailable(format!(
                "{first} and {second} are two names of one interface; name it once"
            )));
        }
    }
    Ok(states)
}

fn check_one(
    name: &InterfaceName,
    is_mirror: bool,
    ring: &RingOptions,
) -> Result<InterfaceState, ErrorReply> {
    let state = interface_state(name)?;
    let checked = if is_mirror {
        if let Some(reason) = nic::mirror_conflict(name) {
            return Err(unavailable(reason));
        }
        if privileges::missing().iter().any(|name| *name != "CAP_IPC_LOCK") {
            let (interface, step) = (name.to_string(), "open AF_XDP sockets");
            return Err(open_error(&OpenError::NotPermitted { interface, step }));
        }
        mirror::check(&MirrorInterface(name.clone()), ring)
    } else {
        tpacket::check(name, ring)
    };
    checked.map_err(|e| open_error(&e))?;
    Ok(state)
}

/// Opens the rings of all interfaces or of none, with memory and threads on the NUMA node of the first NIC. `losing` is
/// empty, or has an entry for each. Blocks, for seconds when a queue is busy or the driver resets the link.
pub(crate) fn interfaces(
    interfaces: &Interfaces,
    ring: &RingOptions,
    losing: Vec<LosingMode>,
    exclusion: Option<Exclusion>,
) -> Result<(Engine, Vec<OpenInterface>), ErrorReply> {
    let states = check(interfaces, ring)?;
    let _near = cpu::move_near(interfaces.first());
    let history = History::new(interfaces.first(), ring).map_err(|e| open_error(&e))?;
    // All NICs are prepared before the first ring opens, because nothing empties a ring until the engine starts.
    let (mut losing, mut prepared) = (losing.into_iter(), Vec::new());
    for (name, state) in interfaces.names().iter().zip(&states) {
        let (lost, repairs) = losing
            .next()
            .map_or((None, None), |losing| (Some(losing.mode), losing.repairs));
        let mirror = interfaces.is_mirror().then(|| prepare(name, ring, repairs));
        let had_carrier = state.up;
        prepared.push((name, mirror.transpose()?, mirror::Before { lost, had_carrier }));
    }
    // In this order, so that after a failure the rings close before the NIC settings are reverted.
    let mut opened: Vec<OpenInterface> = Vec::new();
    let mut all_rings = Vec::new();
    for (name, mut mirror, before) in prepared {
        let open = || rings(&interfaces.source, name, ring, before);
        let result = match &mut mirror {
            Some(mirror) => mirror.repairs.open_rings(open),
            None => open(),
        };
        let mirror::OpenMirror {
            mut rings,
            has_alternative,
            ..
        } = result.map_err(|e| open_error(&e))?;
        if let Some(PreparedMirror { repairs, .. }) = &mut mirror {
            rings.refusals.extend(repairs.notes.clone());
            repairs.queue_buffer_bytes = rings.queues.first().map(|queue| queue.buffer_bytes());
        }
        if interfaces.names().len() > 1 {
            rings
                .refusals
                .iter_mut()
                .for_each(|refusal| *refusal = format!("{name}: {refusal}"));
        }
        let first_queue = opened.last().map_or(0, |before| before.queues.end);
        opened.push(OpenInterface {
            queues: first_queue..first_queue + rings.queues.len(),
            mode: rings.mode,
            has_alternative,
            mirror,
        });
        all_rings.push(rings);
    }
    let engine = Engine::start_joined(all_rings, &history, exclusion).map_err(|e| engine_error(&e))?;
    engine.set_own_addresses(interfaces.links().map(|link| link.address).collect());
    // A capture that began while a reset link negotiates would be empty. The engine empties the other rings meanwhile.
    let deadline = Instant::now() + NEGOTIATION_TIMEOUT;
    for state in states.iter().filter(|state| state.up && interfaces.is_mirror()) {
        carrier::wait(state.index, deadline);
    }
    Ok((engine, opened))
}

/// Reads an interface that is to be opened.
pub(crate) fn interface_state(name: &InterfaceName) -> Result<InterfaceState, ErrorReply> {
    let state = interface_state::by_name(name)
        .map_err(|e| unavailable(format!("cannot read the state of interface {name}: {e}")))?;
    state.ok_or_else(|| open_error(&OpenError::NoSuchInterface(name.to_string())))
}

/// Call it before the rings are opened, because some drivers reset their queues when settings change. Call it after
/// [`check`], because such a change takes the link of some NICs down for a moment.
fn prepare(
    name: &InterfaceName,
    ring: &RingOptions,
    repairs: Option<Repairs>,
) -> Result<PreparedMirror, ErrorReply> {
    let lock = wait_until_free(name)?;
    let interface = MirrorInterface(name.clone());
    let prepare = || nic::prepare(&interface, ring.busy_poll_us.is_some(), settings_directory::get());
    let repairs = repairs.unwrap_or_else(prepare);
    Ok(PreparedMirror { repairs, lock })
}

/// Opens the rings that belong to the kind of source.  A node interface never has an alternative backend.
fn rings(
    kind: &Source,
    name: &InterfaceName,
    ring: &RingOptions,
    before: mirror::Before,
) -> Result<mirror::OpenMirror, OpenError> {
    let name = name.clone();
    match kind {
        Source::MirrorInterface(_) => mirror::open(&MirrorInterface(name), ring, before),
        Source::NodeInterface(spec) => {
            let promiscuous = spec.promiscuous;
            Ok(mirror::OpenMirror {
                rings: tpacket::open(&NodeInterface { name, promiscuous }, ring)?,
                has_alternative: false,
                best_mode: CaptureMode::AfPacket,
            })
        }
    }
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

/// Refuses to share an interface with an XDP program. If the program takes every frame, none arrives and no loss is counted.
pub(crate) fn refuse_xdp_programs(interfaces: &Interfaces) -> Result<(), ErrorReply> {
    for name in interfaces.names() {
        if let Some(id) = interface_state(name)?.xdp_program {
            return Err(unavailable(format!(
                "interface {name} has XDP program {id} of another process, which may take its frames; if that is Trawl, give \
                 --socket the socket of its daemon, which trawl-standalone logs; otherwise --node reads what the program \
                 passes on"
            )));
        }
    }
    Ok(())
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
        EngineError::TooManyReservations | EngineError::ArchiverBusy => (ErrorCode::TooManyCaptures, "tap"),
        EngineError::Gone => (ErrorCode::InterfaceUnavailable, "tap"),
    };
    ErrorReply::for_field(code, field, error.to_string())
}
