//! Conversations in encapsulations that raise an alert of `dev/analyzers/local.rules`, each from an address of its own.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketOption;
use pcap_file::pcapng::blocks::opt_common::CommonOption;
use pcap_file::pcapng::{Block, PcapNgReader};
use trawl_fixtures::encapsulations::{Conversation, Encapsulation, cases};

use crate::capture_files;

/// Suricata 7.0.10 raises no alert inside these with its default settings, unless it reads a feed.
pub const NOT_DECODED: [Encapsulation; 12] = [
    Encapsulation::Tzsp,
    Encapsulation::ETag,
    Encapsulation::SecurityGroupTag,
    Encapsulation::TimeTag,
    Encapsulation::Wlan,
    Encapsulation::Erspan3,
    Encapsulation::LinuxVxlan,
    Encapsulation::Snap,
    Encapsulation::InIp4,
    Encapsulation::GreInUdp,
    Encapsulation::Gtp,
    Encapsulation::Ayiya,
];

/// The eight frames of one TCP conversation.
pub struct Encapsulated {
    pub name: String,
    /// The source that the alert names.
    pub client: IpAddr,
    pub frames: Vec<Vec<u8>>,
}

/// The conversations of the fixtures' capture files. Their checksums are wrong, because the client has another address.
pub fn from_files() -> Vec<Encapsulated> {
    let renumber = |((name, mut frames), host): ((&str, Vec<Vec<u8>>), u8)| {
        let old = if name == "6in4" {
            Conversation::IP6
        } else {
            Conversation::IP4
        }
        .client
        .ip();
        let client = with_host(old, host);
        let (old, new) = (octets(old), octets(client));
        for frame in &mut frames {
            let at = frame.windows(old.len()).position(|bytes| bytes == old);
            frame[at.expect("every frame has the client")..][..new.len()].copy_from_slice(&new);
        }
        let name = format!("{name}.pcap");
        Encapsulated { name, client, frames }
    };
    cases().into_iter().zip(10..).map(renumber).collect()
}

/// One conversation for each encapsulation but those `left_out`.
pub fn generated(left_out: &[Encapsulation]) -> Vec<Encapsulated> {
    let generate = |(encapsulation, host): (&Encapsulation, u8)| {
        let mut conversation = Conversation::IP4;
        let client = with_host(conversation.client.ip(), host);
        conversation.client.set_ip(client);
        Encapsulated {
            name: format!("{encapsulation:?}"),
            client,
            frames: conversation.frames(&[*encapsulation]),
        }
    };
    let chosen = Encapsulation::ALL.iter().filter(|one| !left_out.contains(one));
    chosen.zip(100..).map(generate).collect()
}

impl Encapsulated {
    /// Fails unless the file has exactly these frames, and one of them is marked as the packet that Suricata logged.
    pub fn check(&self, file: &Path) -> Result<()> {
        let (name, mut found, mut sent) = (&self.name, capture_files::packets(file)?, self.frames.clone());
        // The two directions may arrive on different queues.
        found.sort();
        sent.sort();
        ensure!(
            found == sent,
            "{name}: {} packets, not the 8 that were sent",
            found.len()
        );
        let mark = packet_comment(file).with_context(|| name.clone())?;
        ensure!(mark.contains("matched by the headers"), "{name}: {mark}");
        Ok(())
    }
}

fn packet_comment(file: &Path) -> Result<String> {
    let mut reader = PcapNgReader::new(std::fs::File::open(file)?)?;
    while let Some(block) = reader.next_block() {
        let Block::EnhancedPacket(packet) = block?.0 else {
            continue;
        };
        for option in packet.options {
            if let EnhancedPacketOption::Common(CommonOption::Comment(text)) = option {
                return Ok(text.into());
            }
        }
    }
    anyhow::bail!("no packet has a comment")
}

fn with_host(address: IpAddr, host: u8) -> IpAddr {
    match address {
        IpAddr::V4(address) => Ipv4Addr::from_bits(address.to_bits() & !0xff | u32::from(host)).into(),
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !0xff | u128::from(host)).into(),
    }
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().into(),
        IpAddr::V6(address) => address.octets().into(),
    }
}
