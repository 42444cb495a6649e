//! Rules that take about as much memory as those of ET Open.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

const SHAPES: &str = include_str!("rule-shapes.txt");
const METADATA: &str = "attack_target Client_Endpoint, created_at 2024_01_01, deployment Perimeter, confidence High, \
                        signature_severity Major, updated_at 2025_01_01";

/// The payload on which only this edition alerts. It is also the message of that alert.
pub fn mark(edition: u32) -> String {
    format!("EDITION-{edition}")
}

/// Each edition replaces 500 rules.
pub fn generate(count: u32, edition: u32) -> String {
    let (shapes, mark) = (Vec::from_iter(SHAPES.lines()), mark(edition));
    let mut text = format!("alert tcp-pkt any any -> any any (msg:\"{mark}\"; content:\"{mark}\"; sid:1;)\n");
    for sid in (1..count).map(|number| 2_000_000 + edition * 500 + number) {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(sid);
        let shape = shapes[sid as usize % shapes.len()]
            .replace("{a}", &format!("{hash:016x}"))
            .replace("{b}", &format!("{:06x}", hash >> 40))
            .replace("{port}", &(1000 + sid % 101).to_string());
        text += &format!(
            "alert {shape} msg:\"GENERATED Observed activity of a made-up malware family ({hash:x})\"; \
             reference:url,research.example.com/reports/{hash:x}; reference:md5,{hash:032x}; \
             classtype:trojan-activity; metadata:{METADATA}; sid:{sid}; rev:1;)\n"
        );
    }
    text
}
