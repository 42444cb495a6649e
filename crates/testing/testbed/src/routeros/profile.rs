//! The models, and their tables after a reset.

use std::collections::BTreeMap;

use clap::ValueEnum;

use super::Quirk;
use super::device::{BRIDGE_PORT, ETHERNET, PORT, RULE, Row, SWITCH, row};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Profile {
    /// CRS328-24P-4S+ with 7.24.2: Prestera, directions per port
    Crs328,
    /// CRS305-1G-4S+ with 7.14.3: Prestera, one source
    Crs305,
    /// RB5009UG+S+ with 7.23: 88E6393X, ingress targets per port
    Rb5009,
    /// hAP ac with 7.23.7: QCA-8337, one source
    Hap,
    /// CHR with 7.23.1: a virtual machine without a switch chip
    Chr,
    /// RB2011UiAS with 7.23: two Atheros chips
    Rb2011,
}

pub struct Model {
    board: &'static str,
    pub version: String,
    chips: &'static [&'static str],
    ether_ports: usize,
    sfp_ports: usize,
}

/// Rows by the path of their menu.
pub type Tables = BTreeMap<&'static str, Vec<Row>>;

impl Model {
    pub fn new(profile: Profile, version: Option<&str>) -> Self {
        let (board, shipped, chips, ether_ports, sfp_ports): (_, _, &[_], _, _) = match profile {
            Profile::Crs328 => ("CRS328-24P-4S+", "7.24.2 (stable)", &["Marvell-98DX3236"], 24, 4),
            Profile::Crs305 => ("CRS305-1G-4S+", "7.14.3 (stable)", &["Marvell-98DX3236"], 1, 4),
            Profile::Rb5009 => ("RB5009UG+S+", "7.23 (stable)", &["Marvell-88E6393X"], 8, 1),
            Profile::Hap => ("hAP ac", "7.23.7 (long-term)", &["QCA-8337"], 5, 0),
            Profile::Chr => ("CHR", "7.23.1 (stable)", &[], 2, 0),
            Profile::Rb2011 => (
                "RB2011UiAS",
                "7.23 (stable)",
                &["Atheros-8327", "Atheros-8227"],
                10,
                0,
            ),
        };
        Self {
            board,
            version: version.unwrap_or(shipped).into(),
            chips,
            ether_ports,
            sfp_ports,
        }
    }

    pub fn is_at_least(&self, major: u32, minor: u32) -> bool {
        self.version
            .split(|c: char| !c.is_ascii_digit())
            .map(|number| number.parse().unwrap_or(0))
            .ge([major, minor])
    }

    /// The mirror properties of the switch and of each port, with their defaults. The first is the target.
    pub fn mirror_properties(&self) -> [&'static [(&'static str, &'static str)]; 2] {
        match self.chips {
            ["Marvell-98DX3236"] if self.is_at_least(7, 15) => [
                &[("mirror-target", "none"), ("rspan", "false")],
                &[("mirror-ingress", "false"), ("mirror-egress", "false")],
            ],
            ["Marvell-88E6393X"] => [
                &[("mirror-egress-target", "none")],
                &[
                    ("mirror-ingress", "false"),
                    ("mirror-egress", "false"),
                    ("mirror-ingress-target", "none"),
                ],
            ],
            _ => [&[("mirror-target", "none"), ("mirror-source", "none")], &[]],
        }
    }

    pub fn tables(&self, serial_number: &str, quirks: &[Quirk]) -> Tables {
        let has = |quirk| quirks.contains(&quirk);
        let ports = self.port_names(has(Quirk::OddNames));
        let interfaces = Vec::from_iter(
            ports
                .iter()
                .map(|name| row(&[("name", name), ("running", "true")])),
        );
        let bond = has(Quirk::Bond).then(|| row(&[("name", "bond1"), ("type", "bond")]));
        let members = (1..).zip(&ports).map(|(number, name)| {
            let disabled = number == self.ether_ports && !has(Quirk::TargetInBridge);
            row(&[
                ("interface", name),
                ("bridge", "bridge"),
                ("disabled", &disabled.to_string()),
            ])
        });
        let firmware = if has(Quirk::OldFirmware) {
            "6.48.6"
        } else {
            self.version.split(' ').next().unwrap_or_default()
        };
        let routerboard = match self.chips {
            [] => row(&[("routerboard", "false")]),
            _ => row(&[
                ("routerboard", "true"),
                ("model", self.board),
                ("serial-number", serial_number),
                ("current-firmware", firmware),
            ]),
        };
        let mut tables = Tables::from([
            (
                "system/resource",
                vec![row(&[
                    ("board-name", self.board),
                    ("version", &self.version),
                    ("platform", "MikroTik"),
                ])],
            ),
            ("system/routerboard", vec![routerboard]),
            ("system/identity", vec![row(&[("name", "MikroTik")])]),
            ("interface", interfaces.iter().cloned().chain(bond).collect()),
            (ETHERNET, interfaces),
            (BRIDGE_PORT, members.collect()),
        ]);
        if !self.chips.is_empty() {
            tables.extend(self.switch_tables(&ports, has));
        }
        tables
    }

    fn port_names(&self, has_odd_names: bool) -> Vec<String> {
        let ether = (1..=self.ether_ports).map(|number| match number {
            3 if has_odd_names => "ether3[Mirror] $x;".into(),
            4 if has_odd_names => "1234".into(),
            _ => format!("ether{number}"),
        });
        ether
            .chain((1..=self.sfp_ports).map(|number| format!("sfp-sfpplus{number}")))
            .collect()
    }

    fn switch_tables(&self, names: &[String], has: impl Fn(Quirk) -> bool) -> Tables {
        let [of_switch, of_port] = self.mirror_properties();
        let foreign = [
            ("mirror-source", "none"),
            ("mirror-target", "none"),
            ("mirror-egress-target", "none"),
        ];
        let foreign = if has(Quirk::ForeignProperties) {
            &foreign[..]
        } else {
            &[]
        };
        let comment = if has(Quirk::OddComments) {
            "a=b; .id=*9 \"\nfailure: \u{fc}"
        } else {
            ""
        };
        let port = |name: &str, switch: &str| {
            row(&[
                &[
                    ("name", name),
                    ("switch", switch),
                    ("running", "true"),
                    ("comment", comment),
                ],
                of_port,
            ]
            .concat())
        };
        let (mut switches, mut ports) = (Vec::new(), Vec::new());
        for (chip, names) in self
            .chips
            .iter()
            .zip(names.chunks(names.len() / self.chips.len()))
        {
            let switch = format!("switch{}", switches.len() + 1);
            switches.push(row(&[
                &[("name", &*switch), ("type", chip), ("invalid", "false")],
                of_switch,
                foreign,
            ]
            .concat()));
            ports.extend(names.iter().map(|name| port(name, &switch)));
        }
        ports.extend(has(Quirk::CpuPort).then(|| port("switch1-cpu", "switch1")));
        let target = of_switch[0].0;
        for (quirk, property, value) in [
            (Quirk::DeletedTarget, target, "*1"),
            (Quirk::Rspan, "rspan", "true"),
            (Quirk::ForeignMirror, target, &names[3]),
            (Quirk::ForeignMirror, "mirror-source", &names[2]),
            (Quirk::ForeignMirror, "mirror-ingress-target", &names[3]),
            (Quirk::ForeignMirror, "mirror-ingress", "true"),
            (Quirk::ForeignMirror, "mirror-egress", "true"),
        ] {
            if let Some(stored) = switches[0]
                .get_mut(property)
                .or(ports[2].get_mut(property))
                .filter(|_| has(quirk))
            {
                *stored = value.into();
            }
        }
        let rule = has(Quirk::MirrorRule).then(|| {
            row(&[
                ("switch", "switch1"),
                ("ports", "ether1"),
                ("mirror", "true"),
                ("disabled", "false"),
            ])
        });
        Tables::from([
            (SWITCH, switches),
            (PORT, ports),
            (RULE, rule.into_iter().collect()),
        ])
    }
}
