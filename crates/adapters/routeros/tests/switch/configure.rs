//! Configuring and reading a device that works.

use crate::support::*;

for_both_drivers!(
    configures_a_clean_device,
    repetition_writes_nothing,
    narrowing_touches_only_the_removed_port,
    widening_touches_only_the_added_port,
    target_change_is_one_write,
    stops_then_sets_the_target_then_starts,
    changes_between_all_directions,
    mirrors_all_ports_over_one_connection,
    foreign_mirror_is_read_and_replaced_without_crossing,
    deleted_target_is_replaced,
    rules_and_rspan_are_reported_and_left_alone,
    warns_of_a_target_in_the_bridge,
    warns_of_a_target_without_link,
    rb5009_mirrors_each_direction_and_changes_its_target,
    rb5009_repairs_the_ingress_target_of_one_port,
    quirks_of_the_format_change_nothing,
    ids_that_changed_after_the_read_are_not_used,
    ids_are_resolved_before_each_write,
    foreign_port_with_an_odd_name_is_cleared,
    numeric_port_name_works_before_and_after_7_16,
    injected_port_names_stay_names,
    counters_are_exact_or_absent
);

async fn configures_a_clean_device(bench: Bench) {
    assert_eq!(bench.observe().await.to_string(), "nothing");
    assert_eq!(bench.configure(&usual()).await.len(), 3);
    assert_eq!(
        bench.observe().await.to_string(),
        "ether1, ether2 (Both) to ether8"
    );
}

async fn repetition_writes_nothing(bench: Bench) {
    bench.configure(&usual()).await;
    assert_eq!(bench.configure(&spec(&[2, 1], 8, Both)).await, [""; 0]);
}

async fn narrowing_touches_only_the_removed_port(bench: Bench) {
    bench.configure(&usual()).await;
    assert_eq!(
        bench.configure(&spec(&[1], 8, Both)).await,
        ["ether2 mirror-egress=no mirror-ingress=no"]
    );
}

async fn widening_touches_only_the_added_port(bench: Bench) {
    bench.configure(&usual()).await;
    assert_eq!(
        bench.configure(&spec(&[1, 2, 3], 8, Both)).await,
        ["ether3 mirror-egress=yes mirror-ingress=yes"]
    );
}

async fn target_change_is_one_write(bench: Bench) {
    bench.configure(&usual()).await;
    assert_eq!(
        bench.configure(&spec(&[1, 2], 9, Both)).await,
        ["switch1 mirror-target=ether9"]
    );
}

async fn stops_then_sets_the_target_then_starts(bench: Bench) {
    bench.configure(&spec(&[1], 2, Both)).await;
    let writes = [
        "ether1 mirror-egress=no mirror-ingress=no",
        "switch1 mirror-target=ether1",
        "ether2 mirror-egress=yes mirror-ingress=yes",
    ];
    assert_eq!(bench.configure(&spec(&[2], 1, Both)).await, writes);
}

async fn changes_between_all_directions(bench: Bench) {
    for direction in [Ingress, Egress, Both, Egress, Ingress, Both, Ingress] {
        bench.configure(&spec(&[1], 8, direction)).await;
    }
}

async fn mirrors_all_ports_over_one_connection(bench: Bench) {
    bench
        .try_configure(&spec(&Vec::from_iter(1..24), 24, Both))
        .await
        .expect("configure");
    let device = bench.switch.device();
    assert_eq!((device.routes().len(), device.connections), (46, 1));
}

async fn foreign_mirror_is_read_and_replaced_without_crossing(mut bench: Bench) {
    for profile in [Profile::Crs328, Profile::Rb5009] {
        bench = bench.with(profile, &[Quirk::ForeignMirror]).await;
        assert_eq!(bench.observe().await.to_string(), "ether3 (Both) to ether4");
        bench.configure(&usual()).await;
        assert!(
            bench
                .switch
                .device()
                .route_history
                .iter()
                .all(|route| (route.source == "ether3") == (route.target == "ether4"))
        );
    }
}

async fn deleted_target_is_replaced(bench: Bench) {
    let bench = bench.with_quirks(&[Quirk::DeletedTarget]).await;
    assert_eq!(bench.observe().await.target.as_deref(), Some("*1"));
    bench.configure(&usual()).await;
}

async fn rules_and_rspan_are_reported_and_left_alone(bench: Bench) {
    let bench = bench.with_quirks(&[Quirk::MirrorRule, Quirk::Rspan]).await;
    bench.configure(&usual()).await;
    assert_eq!(
        bench.observe().await.foreign_settings().as_deref(),
        Some("switch rules that mirror: 1; RSPAN is on")
    );
    bench.switch.device().edit(RULE, "*2", &[("disabled", "true")]);
    assert_eq!(bench.observe().await.mirror_rules, 0);
}

async fn warns_of_a_target_in_the_bridge(bench: Bench) {
    assert_eq!(bench.observe().await.target_warnings("ether24"), [""; 0]);
    let bench = bench
        .with_quirks(&[Quirk::TargetInBridge, Quirk::OmitDefaults])
        .await;
    assert!(bench.observe().await.target_warnings("ether24")[0].contains("member of the bridge"));
}

async fn warns_of_a_target_without_link(bench: Bench) {
    let bench = bench.with_quirks(&[Quirk::OmitDefaults]).await;
    bench
        .switch
        .device()
        .edit(PORT, "ether24", &[("running", "false")]);
    assert!(bench.observe().await.target_warnings("ether24")[0].contains("no link"));
}

async fn rb5009_mirrors_each_direction_and_changes_its_target(bench: Bench) {
    let bench = bench.with(Profile::Rb5009, &[]).await;
    for spec in [
        usual(),
        spec(&[2, 3], 7, Ingress),
        spec(&[3, 7], 2, Egress),
        usual(),
    ] {
        bench.configure(&spec).await;
    }
}

async fn rb5009_repairs_the_ingress_target_of_one_port(bench: Bench) {
    let bench = bench.with(Profile::Rb5009, &[]).await;
    bench.configure(&usual()).await;
    bench
        .switch
        .device()
        .edit(PORT, "ether2", &[("mirror-ingress-target", "ether5")]);
    assert_eq!(
        bench.configure(&usual()).await,
        ["ether2 mirror-ingress-target=ether8"]
    );
}

async fn quirks_of_the_format_change_nothing(mut bench: Bench) {
    use Quirk::*;
    for quirk in [
        OmitDefaults,
        NoIdInProplist,
        NoPatchByName,
        ForeignProperties,
        OddComments,
        CpuPort,
        OldFirmware,
        Tls12,
    ] {
        bench = bench.with_quirks(&[quirk]).await;
        assert_eq!(bench.configure(&usual()).await.len(), 3, "{quirk:?}");
    }
}

async fn ids_that_changed_after_the_read_are_not_used(bench: Bench) {
    let (mut driver, switch) = bench.connect().await.expect("observe");
    bench.switch.device().reboot();
    driver.configure(&switch, &usual()).await.expect("configure");
    assert_eq!(bench.configure(&usual()).await, [""; 0]);
}

async fn ids_are_resolved_before_each_write(bench: Bench) {
    bench
        .with_quirks(&[Quirk::VolatileIds])
        .await
        .configure(&usual())
        .await;
}

async fn foreign_port_with_an_odd_name_is_cleared(bench: Bench) {
    let bench = bench.with_quirks(&[Quirk::OddNames, Quirk::ForeignMirror]).await;
    assert_eq!(
        bench.observe().await.to_string(),
        "ether3[Mirror] $x; (Both) to 1234"
    );
    bench.configure(&usual()).await;
}

async fn numeric_port_name_works_before_and_after_7_16(mut bench: Bench) {
    for version in ["7.15.3", "7.16"] {
        bench = bench.with_version(version, &[Quirk::OddNames]).await;
        bench
            .configure(&trawl_api::PortMirrorSpec {
                target: "1234".into(),
                ..usual()
            })
            .await;
    }
}

async fn injected_port_names_stay_names(mut bench: Bench) {
    for name in [
        r#"ether9"; /interface ethernet switch set switch1 rspan="yes"#,
        "$[/system reboot]",
        r"a\",
        "../../system?x=1#",
    ] {
        bench = bench.with_quirks(&[]).await;
        let mut spec = usual();
        (spec.sources[0], spec.target) = (format!("{name}2"), name.into());
        assert_eq!(
            bench.try_configure(&spec).await.expect_err("no such port").reason,
            DeviceUnsupported
        );
        bench
            .switch
            .device()
            .edit(PORT, "ether1", &[("name", &spec.sources[0])]);
        bench.switch.device().edit(PORT, "ether8", &[("name", name)]);
        assert_eq!(bench.configure(&spec).await.len(), 3);
    }
}

async fn counters_are_exact_or_absent(bench: Bench) {
    bench.switch.device().count_frames("ether1", (1 << 60) + 1, 7);
    let mut driver = bench.connect().await.expect("observe").0;
    let counters = driver.counters().await.expect("counters")["ether1"];
    assert_eq!((counters.received, counters.sent), ((1 << 60) + 1, 7));
    bench.switch.device().quirks.push(Quirk::JoinedCounters);
    assert!(driver.counters().await.expect("counters").is_empty());
}
