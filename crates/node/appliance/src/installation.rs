//! What `trawl.json` adds to an embedded installation. `nixos-modules/install.sh` merges and renders it.

use std::net::IpAddr;

use reqwest::Url;
use serde_json::{Value, json};
use trawl_api::GoDuration;
use trawl_config::notifications::{self, Notifications};

use crate::configuration::Configuration;
use crate::configuration::site::{BucketStore, RuleSource, StarterPolicy, StarterTap};
use crate::rules;
use crate::sizing::{Allocation, Analyzer, Sizing};

pub const TAP: &str = "mirror";
pub const POLICY: &str = "alerts";
const ARCHIVE_POLICY: &str = "archive-other-alerts";

/// Rules from a file are in use at most so long after they were copied.
const FILE_REFRESH_SECONDS: u32 = 300;

/// One object with all parts.
pub fn describe(file: &Configuration, node_name: &str, sizing: &Sizing) -> Value {
    let store = file.store.as_ref();
    let tap = file.tap.as_ref().map(|tap| network_tap(tap, node_name, sizing));
    let policy = file.policy.as_ref().map(capture_policy);
    let archive = file.policy.as_ref().and_then(archive_policy);
    let objects = store.into_iter().flat_map(secrets).chain(network_policies(file));
    json!({
        "fields": fields(file),
        "backend": store.map(|store| json!({"s3": store.s3})),
        "upstream": upstream(file),
        "objects": Vec::from_iter(objects.chain(file.notifications.iter().flat_map(notification_objects))),
        "patches": Vec::from_iter(store.into_iter().flat_map(|_| ["operator", "gateway"].map(credentials_patch))),
        "search": search(file),
        "starter": Vec::from_iter(tap.into_iter().chain(policy).chain(archive)),
    })
}

/// Fields of `trawl.yaml` that are merged with those of the image.
fn fields(file: &Configuration) -> Value {
    let mut fields = json!({});
    if let Some(ceiling) = &file.retention {
        fields["retention"]["ceiling"] = json!(ceiling);
    }
    if let Some(proxy) = &file.proxy {
        fields["content"]["proxy"] = json!(proxy);
    }
    if file
        .rules
        .as_ref()
        .is_some_and(|rules| rules.source == RuleSource::File)
    {
        fields["content"]["refreshSeconds"] = json!(FILE_REFRESH_SECONDS);
    }
    if file.store.is_some() {
        fields["store"]["profile"] = json!("s3");
    }
    if let Some(section) = &file.notifications {
        fields["notifications"] = json!(section);
        fields["notifications"]["installation"] = json!(section.installation.as_ref().unwrap_or(&file.name));
    }
    fields
}

/// The Secret of the receivers, and a NetworkPolicy for each.
fn notification_objects(section: &Notifications) -> impl Iterator<Item = Value> {
    let entries = section.secrets.iter().map(|(key, secret)| (key, &*secret.0));
    let secret = object(
        "v1",
        "Secret",
        notifications::SECRET,
        "stringData",
        entries.collect(),
    );
    let policies = section.receivers.iter().filter_map(|receiver| {
        let url = receiver.proxy.as_deref().or(section.url_of(receiver));
        egress(
            &format!("trawl-notifications-{}", receiver.name),
            &["trawl-operator"],
            url,
        )
    });
    std::iter::once(secret).chain(policies)
}

/// `None` without the engine. `install.sh` fits the size to the state partition.
fn search(file: &Configuration) -> Option<Value> {
    let search = file.search.clone().unwrap_or_default();
    (search.enabled).then(|| json!({"retentionDays": search.retention_days, "sizeMiB": search.size_mib()}))
}

fn upstream(file: &Configuration) -> Option<Value> {
    let chosen = file.rules.as_ref()?;
    Some(match (chosen.source, chosen.archive()) {
        (RuleSource::EtOpen, _) => json!({"suricataUpdate": {}}),
        (RuleSource::File, _) => json!({"directory": {"path": rules::DIRECTORY}}),
        (RuleSource::Url, Some(archive)) => json!({"archive": archive}),
        (RuleSource::Url, None) => json!({"suricataUpdate": {"arguments": ["--url", chosen.url]}}),
    })
}

fn object(api_version: &str, kind: &str, name: &str, field: &str, value: Value) -> Value {
    json!({
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": name, "namespace": "trawl-system"},
        field: value,
    })
}

fn secrets(store: &BucketStore) -> [Value; 3] {
    let keys = json!({"access-key-id": store.access_key_id, "secret-access-key": store.secret_access_key});
    ["runner", "operator", "gateway"].map(|user| {
        object(
            "v1",
            "Secret",
            &format!("trawl-store-{user}"),
            "stringData",
            keys.clone(),
        )
    })
}

/// The overlay of a directory has put an empty volume in place of the Secret, and keeps the programs on one node.
fn credentials_patch(program: &str) -> Value {
    let secret = json!({"secretName": format!("trawl-store-{program}"), "defaultMode": 0o440});
    let volume = json!({"name": "credentials", "emptyDir": null, "secret": secret});
    let spec = json!({"template": {"spec": {"volumes": [volume], "affinity": null}}});
    json!({"patch": object("apps/v1", "Deployment", &format!("trawl-{program}"), "spec", spec).to_string()})
}

fn network_policies(file: &Configuration) -> impl Iterator<Item = Value> {
    let store = file.store.as_ref().map(|store| &store.s3);
    let store = store.map(|s3| s3.proxy.as_deref().unwrap_or(&s3.endpoint));
    let rules = file.rules.as_ref().and_then(|rules| rules.url.as_deref());
    let clients = ["trawl-operator", "trawl-gateway", "trawl-capture"];
    [
        egress("trawl-site-store", &clients, store),
        egress(
            "trawl-site-rules",
            &["trawl-tap"],
            file.proxy.as_deref().or(rules),
        ),
    ]
    .into_iter()
    .flatten()
}

/// A NetworkPolicy knows no names, so for a name it opens the port on every address.
fn egress(name: &str, programs: &[&str], url: Option<&str>) -> Option<Value> {
    let url = Url::parse(url?).ok()?;
    let mut rule = json!({"ports": [{"protocol": "TCP", "port": url.port_or_known_default()?}]});
    if let Ok(IpAddr::V4(address)) = url.host_str()?.parse() {
        rule["to"] = json!([{"ipBlock": {"cidr": format!("{address}/32")}}]);
    }
    let pods = json!({"matchExpressions": [{"key": "app.kubernetes.io/name", "operator": "In", "values": programs}]});
    let spec = json!({"podSelector": pods, "policyTypes": ["Egress"], "egress": [rule]});
    Some(object(
        "networking.k8s.io/v1",
        "NetworkPolicy",
        name,
        "spec",
        spec,
    ))
}

fn resources(allocation: &Allocation) -> Value {
    let memory = |mib: u64| match mib % 1024 {
        0 => format!("{}Gi", mib / 1024),
        _ => format!("{mib}Mi"),
    };
    json!({
        "requests": {"cpu": format!("{}m", allocation.request_millicores()), "memory": memory(allocation.request_mib)},
        "limits": {"cpu": allocation.cpus.to_string(), "memory": memory(allocation.limit_mib)},
    })
}

fn network_tap(tap: &StarterTap, node_name: &str, sizing: &Sizing) -> Value {
    let mut analyzers = json!({});
    for allocation in &sizing.analyzers {
        let name = match allocation.analyzer {
            Analyzer::Suricata => "suricata",
            Analyzer::Zeek => "zeek",
        };
        analyzers[name] = json!({"enabled": true, "resources": resources(allocation)});
        if tap.cut_encrypted {
            analyzers[name]["cutEncrypted"] = true.into();
        }
    }
    if let Some(hunts) = tap.hunt_new_rules {
        analyzers["suricata"]["huntNewRules"] = json!(hunts);
    }
    if !tap.disabled_rules.is_empty() {
        analyzers["suricata"]["disabledRules"] = json!(tap.disabled_rules);
    }
    if !tap.home_networks.is_empty() {
        analyzers["homeNetworks"] = json!(tap.home_networks);
    }
    let node = json!({"matchLabels": {"kubernetes.io/hostname": node_name}});
    let mut source = json!({"interface": tap.interface, "promiscuous": true, "nodeSelector": node});
    if !tap.additional_interfaces.is_empty() {
        source["additionalInterfaces"] = json!(tap.additional_interfaces);
    }
    let mut spec = json!({
        "mode": "Passive",
        "type": "MirrorInterface",
        "mirrorInterface": source,
        "analyzers": analyzers,
    });
    if let Some(silence) = &tap.max_silence {
        spec["maxSilence"] = json!(GoDuration::from_input(silence).ok());
    }
    if !tap.accepted_problems.is_empty() {
        spec["acceptedProblems"] = json!(tap.accepted_problems);
    }
    if let Some(filter) = &tap.never_record {
        spec["neverRecord"] = filter.as_str().into();
    }
    object("trawl.cloud/v1alpha1", "NetworkTap", TAP, "spec", spec)
}

/// `install.sh` adds the retention, which the image may have limited.
fn capture_policy(policy: &StarterPolicy) -> Value {
    let mut spec = json!({
        "tapRef": {"name": TAP},
        "armed": true,
        "trigger": {"type": "SuricataAlert", "suricataAlert": {"severities": policy.severities}},
        "capture": {
            "duration": GoDuration::from_input(&policy.duration).ok(),
            "filterTemplate": "host {{source.ip}} and host {{destination.ip}}",
            "maxSize": "100Mi",
        },
        "rateLimit": {"maxCapturesPerHour": policy.max_captures_per_hour, "cooldown": "1m"},
    });
    for (field, share) in [
        ("maxCapturesPerRule", policy.max_captures_per_rule),
        ("maxCapturesPerSource", policy.max_captures_per_source),
    ] {
        if let Some(share) = share {
            spec["rateLimit"][field] = share.into();
        }
    }
    for (field, is_on) in [
        ("archiveFlows", policy.archive_flows),
        ("flowHistoryOnDisk", policy.flow_history_on_disk),
    ] {
        if let Some(is_on) = is_on {
            spec[field] = is_on.into();
        }
    }
    object("trawl.cloud/v1alpha1", "CapturePolicy", POLICY, "spec", spec)
}

/// Archives the flows of the severities that start no capture.
fn archive_policy(policy: &StarterPolicy) -> Option<Value> {
    let others = Vec::from_iter((1..=4).filter(|severity| !policy.severities.contains(severity)));
    (policy.archive_flows != Some(false) && !others.is_empty()).then(|| {
        let mut object = capture_policy(policy);
        object["metadata"]["name"] = ARCHIVE_POLICY.into();
        object["spec"]["createJobs"] = false.into();
        object["spec"]["trigger"]["suricataAlert"]["severities"] = others.into();
        object
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::tests::embedded;
    use crate::sizing::tests::{machine, sized};

    fn of(fields: &Value) -> Value {
        let file = embedded(fields);
        describe(&file, "first-name", &sized(machine(4, 8), &file))
    }

    #[test]
    fn durations_reach_the_resources_in_a_form_of_the_crds() {
        for (typed, written) in [("1m30s", "1m30s"), ("0d90s", "90s")] {
            let tap = json!({"interface": "a", "maxSilence": typed});
            let starter = &of(&json!({"tap": tap, "policy": {"duration": typed}}))["starter"];
            assert_eq!(starter[0]["spec"]["maxSilence"], written);
            assert_eq!(starter[1]["spec"]["capture"]["duration"], written);
        }
    }

    #[test]
    fn tap_gets_its_disabled_rules_and_accepted_problems() {
        let tap = json!({"interface": "a", "disabledRules": [7], "huntNewRules": false, "acceptedProblems": ["OneDirection"]});
        let spec = &of(&json!({"tap": tap}))["starter"][0]["spec"];
        assert_eq!(
            spec["analyzers"]["suricata"]["disabledRules"],
            tap["disabledRules"]
        );
        assert_eq!(spec["analyzers"]["suricata"]["huntNewRules"], false);
        assert_eq!(spec["acceptedProblems"], tap["acceptedProblems"]);
    }

    #[test]
    fn analyzers_get_their_sizes_and_the_cut() {
        let found =
            of(&json!({"tap": {"interface": "a", "cutEncrypted": true}, "sizing": {"peakMbps": 1000}}));
        let resources = json!({"requests": {"cpu": "1000m", "memory": "1351Mi"}, "limits": {"cpu": "2", "memory": "2702Mi"}});
        assert_eq!(
            found["starter"][0]["spec"]["analyzers"],
            json!({"suricata": {"enabled": true, "cutEncrypted": true, "resources": resources}})
        );
    }

    #[test]
    fn file_without_settings_adds_only_the_search_engine() {
        assert_eq!(
            of(&json!({})),
            json!({"fields": {}, "backend": null, "upstream": null, "objects": [], "patches": [], "starter": [],
                "search": {"retentionDays": 30, "sizeMiB": null}})
        );
    }

    #[test]
    fn search_engine_gets_its_limits_or_is_turned_off() {
        let search = |search| of(&json!({"search": search}))["search"].clone();
        assert_eq!(
            search(json!({"retentionDays": 7, "size": "2Gi"})),
            json!({"retentionDays": 7, "sizeMiB": 2048})
        );
        assert_eq!(search(json!({"enabled": false, "size": "2Gi"})), Value::Null);
    }

    #[test]
    fn tap_selects_the_node_and_the_policy_follows_it() {
        let found =
            of(&json!({"tap": {"interface": "enp5s0", "homeNetworks": ["10.0.0.0/8"]}, "policy": {}}));
        let (tap, policy) = (&found["starter"][0], &found["starter"][1]["spec"]);
        let source = &tap["spec"]["mirrorInterface"];
        assert_eq!(
            source["nodeSelector"]["matchLabels"]["kubernetes.io/hostname"],
            "first-name"
        );
        assert_eq!(tap["spec"]["analyzers"]["homeNetworks"], json!(["10.0.0.0/8"]));
        assert_eq!(policy["tapRef"]["name"], tap["metadata"]["name"]);
        assert_eq!(policy["armed"], true);
    }

    #[test]
    fn tap_gets_the_filter_of_what_it_never_records() {
        let file = json!({"tap": {"interface": "a", "neverRecord": "net 10.9.0.0/24"}});
        assert_eq!(of(&file)["starter"][0]["spec"]["neverRecord"], "net 10.9.0.0/24");
    }

    #[test]
    fn tap_gets_a_maximum_silence_only_from_the_file() {
        let silence = |tap| {
            of(&json!({"tap": tap}))["starter"][0]["spec"]
                .get("maxSilence")
                .cloned()
        };
        assert_eq!(
            silence(json!({"interface": "a", "maxSilence": "72h"})),
            Some(json!("72h"))
        );
        assert_eq!(silence(json!({"interface": "a"})), None);
    }

    #[test]
    fn tap_gets_its_additional_interfaces() {
        let additional = |tap| {
            of(&json!({"tap": tap}))["starter"][0]["spec"]["mirrorInterface"]["additionalInterfaces"].clone()
        };
        assert_eq!(
            additional(json!({"interface": "a", "additionalInterfaces": ["b"]})),
            json!(["b"])
        );
        assert_eq!(additional(json!({"interface": "a"})), Value::Null);
    }

    #[test]
    fn sensors_may_reach_the_proxy_or_else_the_server_of_their_rules() {
        let rules = json!({"source": "url", "url": "https://192.0.2.9:8443/rules.tar.gz"});
        let egress = |fields| of(&fields)["objects"][0]["spec"]["egress"][0].clone();
        assert_eq!(
            egress(json!({"rules": rules})),
            json!({"ports": [{"protocol": "TCP", "port": 8443}], "to": [{"ipBlock": {"cidr": "192.0.2.9/32"}}]})
        );
        assert_eq!(
            egress(json!({"rules": rules, "proxy": "http://proxy.example:3128"})),
            json!({"ports": [{"protocol": "TCP", "port": 3128}]})
        );
    }

    #[test]
    fn clients_of_the_store_may_reach_its_proxy() {
        let s3 = json!({"endpoint": "https://s3.example", "bucket": "captures", "region": "a", "proxy": "http://p:3128"});
        let found = of(&json!({"store": {"s3": s3, "accessKeyId": "a", "secretAccessKey": "b"}}));
        let rule = &found["objects"][3]["spec"]["egress"][0];
        assert_eq!(rule["ports"][0]["port"], 3128);
    }

    #[test]
    fn keys_of_the_store_are_in_secrets_alone() {
        let s3 = json!({"endpoint": "https://s3.example", "bucket": "captures", "region": "a"});
        let mut found = of(&json!({"store": {"s3": s3, "accessKeyId": "a", "secretAccessKey": "hunter2"}}));
        assert_eq!(found["objects"][0]["stringData"]["secret-access-key"], "hunter2");
        let objects = found["objects"].as_array_mut().expect("objects");
        objects.retain(|object| object["kind"] != "Secret");
        assert!(!found.to_string().contains("hunter2"));
    }

    #[test]
    fn sample_archives_the_same_alerts_as_the_sample_policies() {
        let file: Value =
            serde_json::from_str(include_str!("../../../../images/examples/embedded.json")).unwrap();
        let found = of(&json!({"tap": file["tap"], "policy": file["policy"]}));
        for (index, name) in [(1, "capturepolicy-suricata"), (2, "capturepolicy-low-severity")] {
            let (spec, sample) = (
                &found["starter"][index]["spec"],
                trawl_fixtures::cases::sample(name),
            );
            for field in ["archiveFlows", "flowHistoryOnDisk", "createJobs", "trigger"] {
                assert_eq!(spec[field], sample["spec"][field], "{name}: {field}");
            }
        }
    }

    #[test]
    fn policy_for_all_severities_needs_no_second_one() {
        let policy = json!({"severities": [1, 2, 3, 4]});
        let found = of(&json!({"tap": {"interface": "enp5s0"}, "policy": policy}));
        assert_eq!(found["starter"][1]["kind"], "CapturePolicy");
        assert_eq!(found["starter"][2], Value::Null);
    }

    #[test]
    fn stores_that_the_file_turns_off_are_off_in_the_policy() {
        let policy = json!({"archiveFlows": false, "flowHistoryOnDisk": false});
        let found = of(&json!({"tap": {"interface": "enp5s0"}, "policy": policy}));
        let spec = &found["starter"][1]["spec"];
        assert_eq!([&spec["archiveFlows"], &spec["flowHistoryOnDisk"]], [false; 2]);
        assert_eq!(found["starter"][2], Value::Null);
    }

    #[test]
    fn sample_sets_shares_and_an_existing_file_gets_none() {
        let limits = |policy: &Value| {
            of(&json!({"tap": {"interface": "enp5s0"}, "policy": policy}))["starter"][1]["spec"]["rateLimit"]
                .take()
        };
        assert_eq!(
            limits(&json!({})),
            json!({"maxCapturesPerHour": 10, "cooldown": "1m"})
        );
        let sample: Value =
            serde_json::from_str(include_str!("../../../../images/examples/embedded.json")).unwrap();
        let packaged = trawl_fixtures::cases::sample("capturepolicy-suricata");
        assert_eq!(limits(&sample["policy"]), packaged["spec"]["rateLimit"]);
    }

    #[test]
    fn receiver_is_reachable_and_its_url_is_secret() {
        let (receiver, url) = (
            json!({"name": "a", "format": "slack", "urlSecret": "hook"}),
            "https://chat.example:8443/hunter2",
        );
        let mut found = of(&json!({"notifications": {"receivers": [receiver], "secrets": {"hook": url}}}));
        assert_eq!(found["objects"][0]["stringData"]["hook"].take(), url);
        assert_eq!(found["objects"][1]["spec"]["egress"][0]["ports"][0]["port"], 8443);
        assert_eq!(found["fields"]["notifications"]["installation"], "sensor-1");
        assert!(!found.to_string().contains("hunter2"));
    }
}
