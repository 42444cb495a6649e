//! The capability gate: which switch chips can mirror several ports by direction, and since which RouterOS.
//!
//! The type of the chip decides. A device may list the properties of another family without acting on them.

use trawl_api::Reason;
use trawl_lifecycle::mirror::{Identity, Problem};

/// Chips with the same properties for mirroring.
pub struct Family {
    name: &'static str,
    /// One of these is part of the `type` of the switch.
    type_contains: &'static [&'static str],
    /// The first release of RouterOS that supports it.
    since: Release,
    /// Property of the switch that names the target.
    pub target: &'static str,
    /// Property of each port that names the target of its ingress traffic.
    pub ingress_target: Option<&'static str>,
}

pub const FAMILIES: &[Family] = &[
    // Before 7.15 it has one `mirror-source`, in both directions.
    Family {
        name: "Marvell Prestera 98DX or 98CX",
        type_contains: &["98DX", "98CX"],
        since: Release { major: 7, minor: 15 },
        target: "mirror-target",
        ingress_target: None,
    },
    // Its first version with these properties is not known; 7.15 is a cautious guess.
    Family {
        name: "Marvell 88E6393X",
        type_contains: &["88E6393X"],
        since: Release { major: 7, minor: 15 },
        target: "mirror-egress-target",
        ingress_target: Some("mirror-ingress-target"),
    },
];

impl Family {
    pub fn of(chip: &str) -> Option<&'static Self> {
        FAMILIES
            .iter()
            .find(|family| family.type_contains.iter().any(|part| chip.contains(part)))
    }

    /// `version` is `MAJOR.MINOR[.PATCH][betaN|rcN] [(channel)]`.
    pub fn supports(&self, version: &str) -> bool {
        let number = version.split(' ').next().unwrap_or_default();
        let pre_release = number.split_once("beta").or_else(|| number.split_once("rc"));
        let parts: Result<Vec<u32>, _> = pre_release
            .map_or(number, |(release, _)| release)
            .split('.')
            .map(str::parse)
            .collect();
        let (major, minor, patch) = match parts.as_deref() {
            Ok(&[major, minor]) => (major, minor, 0),
            Ok(&[major, minor, patch]) => (major, minor, patch),
            _ => return false,
        };
        major == self.since.major && (minor, patch, pre_release.is_none()) >= (self.since.minor, 0, true)
    }
}

/// Says what was `found` on the device, and what is needed.
pub fn unsupported(identity: &Identity, found: &str) -> Problem {
    let needed = FAMILIES.iter().map(
        |Family {
             name,
             since: Release { major, minor },
             ..
         }| { format!("one {name} with RouterOS {major} from {major}.{minor} on") },
    );
    let message = format!(
        "found {} with RouterOS {} and {found}; mirroring several ports by direction needs {}",
        identity.model,
        identity.version,
        Vec::from_iter(needed).join(", or ")
    );
    Problem::new(Reason::DeviceUnsupported, message)
}

#[derive(Debug)]
struct Release {
    major: u32,
    minor: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_series_of_prestera_are_one_family() {
        let name = |chip| Family::of(chip).map(|family| family.name);
        assert!(name("Marvell-98CX8410").is_some());
        assert_eq!(name("Marvell-98CX8410"), name("Marvell-98DX3236"));
        assert_eq!(name("Marvell-98PX1012"), None);
    }

    #[test]
    fn versions_are_compared_as_numbers() {
        let prestera = Family::of("Marvell-98DX3236").expect("family");
        for version in [
            "7.15",
            "7.15.1 (stable)",
            "7.16beta2 (testing)",
            "7.23.7 (long-term)",
            "7.100",
        ] {
            assert!(prestera.supports(version), "{version}");
        }
        for version in [
            "7.9",
            "7.14.3 (stable)",
            "7.15rc2",
            "7.15beta9",
            "6.49.21",
            "8.20",
            "7",
            "",
            "7.x",
        ] {
            assert!(!prestera.supports(version), "{version}");
        }
    }
}
