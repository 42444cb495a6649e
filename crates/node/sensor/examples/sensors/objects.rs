//! The taps and policies that a user would create.

use std::ops::Range;

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use kube::{Api, Client};
use serde_json::json;
use trawl_api::{CapturePolicy, NetworkTap};
use trawl_fixtures::cases::sample;

use crate::{POLICIES, TAPS};

pub fn tap_name(number: usize) -> String {
    format!("tap-{number}")
}

/// The rule of the policy with this number, which is on the tap `number % TAPS`.
pub fn rule_id(number: usize) -> i64 {
    1_000_000 + number as i64
}

pub async fn create_taps(client: &Client, numbers: Range<usize>) -> Result<()> {
    let api = Api::<NetworkTap>::default_namespaced(client.clone());
    for number in numbers {
        let mut tap = sample("networktap-nodes");
        tap["metadata"] = json!({"name": tap_name(number)});
        tap["spec"]["nodeInterface"]["interface"] = format!("eth{number}").into();
        tap["spec"]["analyzers"] = json!({"suricata": tap["spec"]["analyzers"]["zeek"]});
        api.create(&Default::default(), &serde_json::from_value(tap)?)
            .await?;
    }
    Ok(())
}

pub async fn create_policies(client: &Client) -> Result<()> {
    let api = &Api::<CapturePolicy>::default_namespaced(client.clone());
    let create = async |number| {
        let mut policy = sample("capturepolicy-suricata");
        policy["metadata"] = json!({"name": format!("policy-{number}")});
        // A simulated sensor has no capture daemon.
        policy["spec"]["archiveFlows"] = false.into();
        policy["spec"]["tapRef"]["name"] = tap_name(number % TAPS).into();
        policy["spec"]["trigger"]["suricataAlert"] = json!({"severities": [1], "ruleIDs": [rule_id(number)]});
        api.create(&Default::default(), &serde_json::from_value(policy)?)
            .await?;
        Ok(())
    };
    stream::iter(0..POLICIES)
        .map(create)
        .buffer_unordered(8)
        .try_collect()
        .await
}
