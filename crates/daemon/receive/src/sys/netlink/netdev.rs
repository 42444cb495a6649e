//! The `netdev` family: XDP features of a driver, its receive queues, and their statistics.

use super::{Message, Netlink, NetlinkError, attributes, read_u32};

const CONTROLLER: u16 = 16;
const GET_FAMILY: u8 = 3;
const FAMILY_ID: u16 = 1;
const FAMILY_NAME: u16 = 2;
const DEVICE_GET: u8 = 1;
const DEVICE_INDEX: u16 = 1;
const DEVICE_FEATURES: u16 = 3;
const DEVICE_SEGMENTS: u16 = 4;
const DEVICE_METADATA: u16 = 5;
const QUEUE_GET: u8 = 10;
const QUEUE_INDEX: u16 = 2;
const QUEUE_TYPE: u16 = 3;
const QUEUE_XSK: u16 = 7;
const STATISTICS_GET: u8 = 12;
const STATISTICS_INDEX: u16 = 1;
const STATISTICS_OVERRUNS: u16 = 14;

/// XDP features of a driver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct XdpFacts {
    /// `NETDEV_XDP_ACT_*`.
    pub features: u64,
    /// Maximum number of buffers per frame in zero-copy mode. `None` without zero-copy.
    pub segments: Option<u32>,
    /// `NETDEV_XDP_RX_METADATA_*`.
    pub metadata: u64,
}

/// Receive queues in use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueueFacts {
    pub queues: u32,
    /// Queues with an AF_XDP socket. `None` when the kernel does not report them.
    pub sockets: Option<u32>,
}

fn head(command: u8) -> [u8; 4] {
    [command, 1, 0, 0]
}

fn family(netlink: &mut Netlink) -> Result<u16, NetlinkError> {
    let request = Message::new(CONTROLLER, 0, &head(GET_FAMILY)).string(FAMILY_NAME, "netdev");
    let answers = netlink.request(request)?;
    let mut found = answers
        .iter()
        .flat_map(|body| attributes(body.get(4..).unwrap_or_default()));
    found
        .find(|(kind, _)| *kind == FAMILY_ID)
        .and_then(|(_, value)| value.first_chunk().map(|b| u16::from_ne_bytes(*b)))
        .ok_or_else(|| rustix::io::Errno::NOENT.into())
}

/// Reads the XDP features of the driver.
pub(crate) fn xdp(netlink: &mut Netlink, index: u32) -> Result<XdpFacts, NetlinkError> {
    let request = Message::new(family(netlink)?, 0, &head(DEVICE_GET));
    let answers = netlink.request(request.attribute(DEVICE_INDEX, &index.to_ne_bytes()))?;
    let body = answers.first().ok_or(rustix::io::Errno::NODATA)?;
    let mut facts = XdpFacts::default();
    for (kind, value) in attributes(body.get(4..).unwrap_or_default()) {
        let long = value.first_chunk().map_or(0, |b| u64::from_ne_bytes(*b));
        match kind {
            DEVICE_FEATURES => facts.features = long,
            DEVICE_SEGMENTS => facts.segments = read_u32(value),
            DEVICE_METADATA => facts.metadata = long,
            _ => {}
        }
    }
    Ok(facts)
}

/// Reads the receive queues of a link. Only links that are up have any.
pub(crate) fn queues(netlink: &mut Netlink, index: u32) -> Result<QueueFacts, NetlinkError> {
    let request = Message::list(family(netlink)?, &head(QUEUE_GET));
    let answers = netlink.request(request.attribute(QUEUE_INDEX, &index.to_ne_bytes()))?;
    let (mut facts, mut sockets) = (QueueFacts::default(), 0);
    for body in &answers {
        let (mut receive, mut socket) = (false, false);
        for (kind, value) in attributes(body.get(4..).unwrap_or_default()) {
            receive |= kind == QUEUE_TYPE && read_u32(value) == Some(0);
            socket |= kind == QUEUE_XSK;
        }
        facts.queues += u32::from(receive);
        sockets += u32::from(receive && socket);
    }
    // A missing attribute means no socket, or a kernel that does not know the attribute.
    facts.sockets = Some(sockets).filter(|n| *n > 0 || reports_sockets(&release()));
    Ok(facts)
}

/// Reads how many frames the device has dropped for lack of buffers, in all queues. `None` when the driver does not say.
pub(crate) fn queue_overruns(netlink: &mut Netlink, index: u32) -> Result<Option<u64>, NetlinkError> {
    let request = Message::list(family(netlink)?, &head(STATISTICS_GET));
    let answers = netlink.request(request.attribute(STATISTICS_INDEX, &index.to_ne_bytes()))?;
    Ok(answers.iter().find_map(|body| overruns_in(body, index)))
}

fn overruns_in(body: &[u8], index: u32) -> Option<u64> {
    let find =
        |wanted| attributes(body.get(4..)?).find_map(|(kind, value)| (kind == wanted).then_some(value));
    let value =
        find(STATISTICS_OVERRUNS).filter(|_| find(STATISTICS_INDEX).and_then(read_u32) == Some(index))?;
    // The kernel sends 4 bytes while the number fits.
    let long = value.first_chunk().map(|bytes| u64::from_ne_bytes(*bytes));
    long.or_else(|| read_u32(value).map(u64::from))
}

fn release() -> String {
    let system = rustix::system::uname();
    system.release().to_string_lossy().into_owned()
}

/// Whether a kernel of this release reports which queues have an AF_XDP socket.
fn reports_sockets(release: &str) -> bool {
    const SINCE: (u32, u32) = (6, 15);
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(str::parse);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => (major, minor) >= SINCE,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn reads_overruns_of_either_width_for_its_interface_only(
            overruns in prop_oneof![0..1000_u64, any::<u64>()],
            cut in 1..20_usize,
        ) {
            let short = u32::try_from(overruns).map(|short| short.to_ne_bytes().to_vec());
            let value = short.unwrap_or_else(|_| overruns.to_ne_bytes().to_vec());
            let message = Message::new(0, 0, &head(STATISTICS_GET)).attribute(STATISTICS_INDEX, &7u32.to_ne_bytes());
            let body = &message.attribute(STATISTICS_OVERRUNS, &value).finish()[16..];
            prop_assert_eq!(overruns_in(body, 7), Some(overruns));
            prop_assert_eq!(overruns_in(body, 8), None);
            prop_assert_eq!(overruns_in(&body[..body.len() - cut], 7), None);
        }
    }

    #[test]
    fn trusts_a_missing_socket_only_since_linux_6_15() {
        for (release, reports) in [
            ("6.18.44-fc-v669", true),
            ("6.15.0", true),
            ("7.3.4+deb13-amd64", true),
            ("6.14.11", false),
            ("6.1.0-37-amd64", false),
            ("5.15", false),
            ("next", false),
            ("", false),
        ] {
            assert_eq!(reports_sockets(release), reports, "{release}");
        }
    }
}
