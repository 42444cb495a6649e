use jiff::Timestamp;
use trawl_artifact::archive::{ArchivePart, Unfollowed};
use trawl_artifact::context::ContextPart;
use trawl_artifact::omission::Omission;
use trawl_artifact::omission::OmissionCause::{
    self, NotArchived, OnlyLoggedPacket, OpeningMissing, SequenceGap,
};
use trawl_artifact::outcome::Outcome;
use trawl_pcapng::write::{FileHeader, header, packet_head, packet_tail};

use super::Comparison::*;
use super::*;

struct Flow {
    file: Vec<u8>,
    manifest: Manifest,
}

/// A flow that is followed until second 100. Each word is a packet, and its first digit is its second.
fn flow(packets: &str) -> Flow {
    let mut file = header(&FileHeader::default());
    for packet in packets.split(' ') {
        let second: u64 = packet[..1].parse().unwrap();
        packet_head(&mut file, second * 1_000_000_000, packet.len(), 2, None);
        file.extend(packet.bytes());
        packet_tail(&mut file, packet.len(), None);
    }
    let manifest = trawl_fixtures::capture::manifest("ns", "x", "uid", &file);
    Flow { file, manifest }
        .with(|part| (part.until, part.authentication) = (at(100), Some(Authentication::NoKey)))
}

fn at(second: i64) -> Timestamp {
    Timestamp::constant(second, 0)
}

impl Flow {
    fn with(mut self, change: impl Fn(&mut ArchivePart)) -> Self {
        change(self.manifest.archive.get_or_insert_default());
        self
    }

    fn stating(mut self, cause: OmissionCause, from: i64, until: i64) -> Self {
        self.manifest.omissions.push(Omission {
            cause,
            from: at(from),
            until: at(until),
            interface: None,
            packets: None,
        });
        self
    }

    fn export(&self) -> Export<'_, &[u8]> {
        Export {
            manifest: &self.manifest,
            file: &self.file,
        }
    }

    fn against(&self, earlier: &Self) -> Comparison {
        compare(self.export(), earlier.export()).unwrap()
    }
}

#[test]
fn flow_that_went_on_after_its_end_gets_a_new_file() {
    let ended = flow("1a").with(|part| part.flow_ended = true);
    assert_eq!(flow("1a 2b").against(&ended), Better);
    assert_eq!(flow("1a").with(|part| part.until = at(50)).against(&ended), Worse);
}

#[test]
fn context_gets_a_new_file_for_packets_or_its_end() {
    let context = |packets, until| {
        let mut flow = flow(packets);
        flow.manifest.context = Some(ContextPart {
            hosts: Vec::new(),
            from: at(0),
            until: at(until),
            requested_until: at(600),
            flow_from: at(0),
            packets: 0,
            gaps: Vec::new(),
            excluded: None,
        });
        flow
    };
    let early = context("1a", 5);
    assert_eq!(context("1a", 9).against(&early), Same);
    assert_eq!(context("1a 7b", 9).against(&early), Better);
    assert_eq!(context("1a", 600).against(&early), Better);
    assert_eq!(context("1a", 600).against(&context("1a", 600)), Same);
}

#[test]
fn longer_file_is_worse_if_it_lacks_an_earlier_part() {
    let earlier = flow("1a 2b 2c 3d");
    assert_eq!(flow("1a 2c 2b 3d").against(&earlier), Same);
    assert_eq!(earlier.against(&flow("1a 2 2c 3d")), Better);
    for worse in [
        "2b 2c 3d 4e 5f",
        "1a 2b 3d 4e 5f",
        "1a 2 2c 3d 4e",
        "1a 2x 2c 3d",
        "1a 2b 2c",
    ] {
        assert_eq!(flow(worse).against(&earlier), Worse, "{worse}");
    }
    let mut longer = flow("0z 1a 2b 2c 3d 5f").stating(NotArchived, 4, 5);
    assert_eq!(longer.against(&earlier), Better);
    longer.manifest.outcome = Outcome::Failed;
    assert_eq!(longer.against(&earlier), Worse);
}

#[test]
fn false_and_outdated_claims_get_a_new_file() {
    let same = || flow("1a 5b");
    let released = same().with(|part| (part.flow_ended, part.authentication) = (true, None));
    let idle = same().with(|part| part.unfollowed = Some(Unfollowed::Idle));
    for cause in [OpeningMissing, SequenceGap, NotArchived] {
        assert_eq!(same().stating(cause, 0, 3).against(&released), Better);
    }
    assert_eq!(same().against(&released), Better);
    assert_eq!(released.against(&same()), Worse);
    assert_eq!(idle.against(&same()), Better);
    assert_eq!(same().stating(NotArchived, 6, 9).against(&idle), Worse);
    assert_eq!(same().with(|part| part.until = at(200)).against(&same()), Same);
}

#[test]
fn authenticated_file_gives_way_only_to_another() {
    let keyed =
        |packets| flow(packets).with(|part| part.authentication = Some(Authentication::Authenticated));
    for state in [
        None,
        Some(Authentication::NoKey),
        Some(Authentication::NotAuthenticated),
    ] {
        assert_eq!(
            flow("1a 2b")
                .with(|part| part.authentication = state)
                .against(&keyed("1a")),
            NotAuthenticated
        );
    }
    assert_eq!(keyed("1a 2b").against(&keyed("1a")), Better);
}

#[test]
fn flow_from_before_the_key_is_not_exported_twice() {
    let new = flow("1a").with(|part| part.authentication = Some(Authentication::NotAuthenticated));
    assert_eq!(new.against(&flow("1a")), Same);
}

#[test]
fn logged_copy_gives_way_only_to_captured_packets() {
    let logged = flow("2a").stating(OnlyLoggedPacket, 0, 100);
    assert_eq!(flow("1a").against(&logged), Better);
    assert_eq!(flow("1z 4b").stating(NotArchived, 2, 3).against(&logged), Worse);
}
