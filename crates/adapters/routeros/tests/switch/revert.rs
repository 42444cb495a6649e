//! Reverting a device in each state.

use crate::support::*;

for_both_drivers!(
    clean_device_gets_no_write,
    configured_device_returns_to_its_defaults,
    partly_configured_device_is_reverted,
    interrupted_revert_converges,
    foreign_port_keeps_its_target,
    foreign_target_stays,
    rule_does_not_keep_the_target,
    renamed_ports_are_reverted,
    rebooted_device_is_reverted
);

async fn clean_device_gets_no_write(bench: Bench) {
    bench.revert(&usual()).await.expect("revert");
    assert_eq!(bench.switch.device().writes, [""; 0]);
}

async fn configured_device_returns_to_its_defaults(mut bench: Bench) {
    for (profile, direction) in [
        (Profile::Crs328, Both),
        (Profile::Rb5009, Both),
        (Profile::Rb5009, Ingress),
        (Profile::Rb5009, Egress),
    ] {
        bench = bench.with(profile, &[]).await;
        bench.configure(&spec(&[1, 2], 8, direction)).await;
        assert_eq!(bench.revert(&usual()).await, Ok(vec![]));
    }
}

async fn partly_configured_device_is_reverted(mut bench: Bench) {
    for (profile, writes) in [(Profile::Crs328, 3), (Profile::Rb5009, 5)] {
        bench = bench.with(profile, &[]).await;
        for done in 0..writes {
            bench.schedule(Trigger::Write(done), Fault::Disconnect);
            bench.fails(DeviceUnreachable, "connection failed").await;
            assert_eq!(bench.revert(&usual()).await, Ok(vec![]));
        }
    }
}

async fn interrupted_revert_converges(bench: Bench) {
    for done in 0..3 {
        bench.configure(&usual()).await;
        bench.schedule(Trigger::Write(done), Fault::error("failure: busy"));
        bench.revert(&usual()).await.expect_err("a write fails");
        assert_eq!(bench.revert(&usual()).await, Ok(vec![]));
    }
}

async fn foreign_port_keeps_its_target(bench: Bench) {
    bench.configure(&usual()).await;
    bench
        .switch
        .device()
        .edit(PORT, "ether5", &[("mirror-ingress", "true")]);
    assert_eq!(
        bench.revert(&usual()).await.expect("revert"),
        ["switch1 mirror-target=ether8", "ether5 mirror-ingress=true"]
    );
}

async fn foreign_target_stays(bench: Bench) {
    bench.configure(&usual()).await;
    bench
        .switch
        .device()
        .edit(SWITCH, "switch1", &[("mirror-target", "ether9")]);
    assert_eq!(
        bench.revert(&usual()).await.expect("revert"),
        ["switch1 mirror-target=ether9"]
    );
}

async fn rule_does_not_keep_the_target(bench: Bench) {
    let bench = bench.with_quirks(&[Quirk::MirrorRule]).await;
    bench.configure(&usual()).await;
    assert_eq!(bench.revert(&usual()).await, Ok(vec![]));
}

async fn renamed_ports_are_reverted(bench: Bench) {
    bench.configure(&usual()).await;
    for (menu, item, value) in [
        (PORT, "ether1", ("name", "uplink")),
        (PORT, "ether8", ("name", "sensor")),
        (SWITCH, "switch1", ("mirror-target", "sensor")),
    ] {
        bench.switch.device().edit(menu, item, &[value]);
    }
    assert_eq!(bench.revert(&usual()).await, Ok(vec![]));
}

async fn rebooted_device_is_reverted(bench: Bench) {
    bench.configure(&usual()).await;
    bench.switch.device().reboot();
    assert_eq!(bench.revert(&usual()).await, Ok(vec![]));
}
