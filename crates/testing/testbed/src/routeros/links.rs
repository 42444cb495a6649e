//! Ports that are Linux interfaces: tc copies their real packets as the device is configured.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde_json::Value;

use super::device::Route;
use crate::command::output;

pub struct Links {
    /// By port.
    interfaces: BTreeMap<String, String>,
    routes: BTreeSet<Route>,
}

impl Links {
    pub fn attach(links: &[(String, String)]) -> Result<Self> {
        let links = Self {
            interfaces: links.iter().cloned().collect(),
            routes: BTreeSet::new(),
        };
        links.detach();
        for interface in links.interfaces.values() {
            output("tc", &["qdisc", "add", "dev", interface, "clsact"])?;
        }
        Ok(links)
    }

    pub fn mirror(&mut self, mut routes: BTreeSet<Route>) -> Result<()> {
        let interfaces = &self.interfaces;
        routes.retain(|Route { source, target, .. }| {
            interfaces.contains_key(source) && interfaces.contains_key(target)
        });
        for Route {
            source, direction, ..
        } in self.routes.difference(&routes)
        {
            output("tc", &["filter", "del", "dev", &interfaces[source], direction])?;
        }
        for Route {
            source,
            direction,
            target,
        } in routes.difference(&self.routes)
        {
            let (source, target) = (&interfaces[source], &interfaces[target]);
            let filter = format!(
                "filter add dev {source} {direction} protocol all u32 match u32 0 0 action mirred egress mirror dev {target}"
            );
            output("tc", &Vec::from_iter(filter.split(' ')))?;
        }
        self.routes = routes;
        Ok(())
    }

    /// Received and sent frames, by port.
    pub fn frames(&self) -> Result<BTreeMap<String, [u64; 2]>> {
        if self.interfaces.is_empty() {
            return Ok(BTreeMap::new());
        }
        let all: Vec<Value> = serde_json::from_str(&output("ip", &["-json", "-stats", "link"])?)?;
        let frames = |(port, interface): (&String, &String)| {
            let counters = &all.iter().find(|link| link["ifname"] == *interface)?["stats64"];
            Some((
                port.clone(),
                [
                    counters["rx"]["packets"].as_u64()?,
                    counters["tx"]["packets"].as_u64()?,
                ],
            ))
        };
        Ok(self.interfaces.iter().filter_map(frames).collect())
    }

    fn detach(&self) {
        for interface in self.interfaces.values() {
            // Fails where there is none.
            let _ = output("tc", &["qdisc", "del", "dev", interface, "clsact"]);
        }
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.detach();
    }
}
