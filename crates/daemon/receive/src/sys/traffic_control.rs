//! Classic tc filters on the frames that an interface receives (`tc-bpf(8)`). They need no CAP_BPF, and stay when their
//! process is killed.

use super::netlink::{Message, Netlink, NetlinkError, attributes, read_string, read_u32};

const NEW_QDISC: u16 = 36;
const DELETE_QDISC: u16 = 37;
const NEW_FILTER: u16 = 44;
const DELETE_FILTER: u16 = 45;
const GET_FILTER: u16 = 46;
/// `NLM_F_CREATE | NLM_F_EXCL`.
const CREATE: u16 = 0x600;
const TCMSG: usize = 20;
const KIND: u16 = 1;
const OPTIONS: u16 = 2;
const QDISC_HANDLE: u32 = 0xffff_0000;
const QDISC_PARENT: u32 = 0xffff_fff1;
/// The parents of the filters of a `clsact` qdisc. An `ingress` qdisc takes both for its only list of filters.
const INGRESS: u32 = 0xffff_fff2;
const EGRESS: u32 = 0xffff_fff3;
const BPF_OPS_LEN: u16 = 4;
const BPF_OPS: u16 = 5;
const BPF_FLAGS: u16 = 8;
const DIRECT_ACTION: u32 = 1;
const TC_ACT_SHOT: u32 = 2;

/// Identifies a filter among those of an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FilterId {
    /// Lower ones run first. Filters of one priority must be of one kind.
    pub priority: u16,
    /// 0 lets the kernel choose one.
    pub handle: u32,
}

impl FilterId {
    fn tcmsg(self, index: u32) -> Vec<u8> {
        let protocol = u32::from((libc::ETH_P_ALL as u16).to_be());
        tcmsg(
            index,
            self.handle,
            INGRESS,
            u32::from(self.priority) << 16 | protocol,
        )
    }
}

/// Adds the qdisc that holds filters: `ingress` or `clsact`. Fails with `EEXIST` when the interface has either.
pub fn add_qdisc(netlink: &mut Netlink, index: u32, kind: &str) -> Result<(), NetlinkError> {
    let qdisc = tcmsg(index, QDISC_HANDLE, QDISC_PARENT, 0);
    netlink
        .request(Message::new(NEW_QDISC, CREATE, &qdisc).string(KIND, kind))
        .map(drop)
}

/// Removes that qdisc, unless it holds a filter.
pub(crate) fn remove_unused_qdisc(netlink: &mut Netlink, index: u32) -> Result<(), NetlinkError> {
    if list(netlink, index, INGRESS)?.is_empty() && list(netlink, index, EGRESS)?.is_empty() {
        let qdisc = tcmsg(index, QDISC_HANDLE, QDISC_PARENT, 0);
        netlink.request(Message::new(DELETE_QDISC, 0, &qdisc))?;
    }
    Ok(())
}

/// Adds a filter that drops all that the interface receives, after packet sockets have seen it.
pub fn add_drop_filter(netlink: &mut Netlink, index: u32, id: FilterId) -> Result<(), NetlinkError> {
    let program = [
        &(libc::BPF_RET as u16).to_ne_bytes()[..],
        &[0, 0],
        &TC_ACT_SHOT.to_ne_bytes(),
    ]
    .concat();
    let filter = Message::new(NEW_FILTER, CREATE, &id.tcmsg(index))
        .string(KIND, "bpf")
        .nest(OPTIONS, &[], |m| {
            m.attribute(BPF_OPS_LEN, &1u16.to_ne_bytes())
                .attribute(BPF_OPS, &program)
                .attribute(BPF_FLAGS, &DIRECT_ACTION.to_ne_bytes())
        });
    netlink.request(filter).map(drop)
}

/// Removes one BPF filter, and no other of its priority.
pub(crate) fn remove_filter(netlink: &mut Netlink, index: u32, id: FilterId) -> Result<(), NetlinkError> {
    let request = Message::new(DELETE_FILTER, 0, &id.tcmsg(index)).string(KIND, "bpf");
    netlink.request(request).map(drop)
}

/// Reads the BPF filters on the received frames of an interface.
pub(crate) fn bpf_filters(netlink: &mut Netlink, index: u32) -> Result<Vec<FilterId>, NetlinkError> {
    let answers = list(netlink, index, INGRESS)?;
    Ok(answers.iter().filter_map(|body| read_bpf_filter(body)).collect())
}

fn list(netlink: &mut Netlink, index: u32, parent: u32) -> Result<Vec<Vec<u8>>, NetlinkError> {
    netlink.request(Message::list(GET_FILTER, &tcmsg(index, 0, parent, 0)))
}

fn read_bpf_filter(body: &[u8]) -> Option<FilterId> {
    let (_, kind) = attributes(body.get(TCMSG..)?).find(|(found, _)| *found == KIND)?;
    let id = FilterId {
        priority: (read_u32(&body[16..])? >> 16) as u16,
        handle: read_u32(&body[8..])?,
    };
    (read_string(kind) == "bpf").then_some(id)
}

/// `struct tcmsg`.
fn tcmsg(index: u32, handle: u32, parent: u32, info: u32) -> Vec<u8> {
    [0, index, handle, parent, info].map(u32::to_ne_bytes).concat()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn reads_only_whole_answers_about_bpf_filters(priority: u16, handle: u32, is_bpf: bool, length in 0usize..=28) {
            let id = FilterId { priority, handle };
            let kind = if is_bpf { b"bpf\0" } else { b"u32\0" };
            let body = [&id.tcmsg(7)[..], &8u16.to_ne_bytes(), &KIND.to_ne_bytes(), kind].concat();
            prop_assert_eq!(read_bpf_filter(&body), is_bpf.then_some(id));
            prop_assert_eq!(read_bpf_filter(&body[..length]).is_some(), is_bpf && length == body.len());
        }
    }
}
