//! Which device a PortMirror names, and which of several may configure it.

use trawl_api::{MirrorDevice, PortMirror, Reason, clean, limits};

use super::{MirrorFacts, Problem, owns_device};

/// The device for the status. While a PortMirror holds one, a changed Secret cannot replace it by another.
pub(super) fn device(f: &MirrorFacts) -> Option<MirrorDevice> {
    let is_confirmed = f.identified().is_some() && check_same_device(f).is_ok();
    if owns_device(&f.mirror) && !is_confirmed {
        stored(&f.mirror).cloned()
    } else {
        in_secret(f)
    }
}

/// Checks that the Secret still leads to the device that was configured, which would otherwise keep mirroring.
pub(super) fn check_same_device(f: &MirrorFacts) -> Result<(), Problem> {
    match (stored(&f.mirror), in_secret(f)) {
        (Some(configured), Some(found)) if owns_device(&f.mirror) && !is_same(configured, &found) => {
            let [configured, found] =
                [configured, &found].map(|device| device.serial_number.as_deref().unwrap_or("none"));
            let message = format!(
                "the Secret points to a different device (serial number {found}) than the one that was configured \
                 ({configured}), which may still be mirroring; restore the address, or see \"A switch that is gone\" in docs/detect/port-mirror.md"
            );
            Err(Problem::new(Reason::DeviceUntrusted, message))
        }
        _ => Ok(()),
    }
}

/// Another PortMirror that has precedence on the device: the one that holds it, otherwise the oldest.
pub(super) fn winner(f: &MirrorFacts) -> Option<&PortMirror> {
    let rank = |mirror: &PortMirror| {
        let meta = &mirror.metadata;
        (
            !owns_device(mirror),
            meta.creation_timestamp.clone(),
            meta.uid.clone(),
        )
    };
    let own = device(f);
    f.all_mirrors
        .iter()
        .filter(|other| other.metadata.uid != f.mirror.metadata.uid)
        .filter(|other| owns_device(other) || other.metadata.deletion_timestamp.is_none())
        .filter(|other| {
            other.spec.device_ref == f.mirror.spec.device_ref
                || own
                    .as_ref()
                    .zip(stored(other))
                    .is_some_and(|(own, other)| is_same(own, other))
        })
        .min_by_key(|other| rank(other))
        .filter(|other| rank(other) < rank(&f.mirror))
}

fn stored(mirror: &PortMirror) -> Option<&MirrorDevice> {
    mirror.status.as_ref()?.device.as_ref()
}

fn in_secret(f: &MirrorFacts) -> Option<MirrorDevice> {
    let address_digest = f.address_digest.clone()?.ok()?;
    let reported = f
        .identified()
        .and_then(|identity| identity.serial_number.as_ref());
    let known = stored(&f.mirror).filter(|device| device.address_digest == address_digest);
    let serial_number = reported.or_else(|| known?.serial_number.as_ref());
    Some(MirrorDevice {
        serial_number: serial_number.map(|serial| clean(serial, limits::MAX_DEVICE_TEXT)),
        address_digest,
    })
}

fn is_same(a: &MirrorDevice, b: &MirrorDevice) -> bool {
    match (&a.serial_number, &b.serial_number) {
        (Some(a), Some(b)) => a == b,
        _ => a.address_digest == b.address_digest,
    }
}
