//! What is refused before any write.

use crate::support::*;

for_both_drivers!(
    identity_has_model_both_versions_and_serial_number,
    prestera_before_7_15_is_unsupported,
    old_versions_are_named,
    properties_of_another_family_do_not_pass_the_gate,
    device_without_a_chip_is_unsupported,
    both_chips_of_an_rb2011_are_named,
    port_of_another_chip_is_refused,
    bond_is_refused,
    former_leader_sends_no_write
);

async fn identity_has_model_both_versions_and_serial_number(bench: Bench) {
    let bench = bench.with_quirks(&[Quirk::OldFirmware]).await;
    let identity = bench
        .connect()
        .await
        .expect("observe")
        .0
        .identify()
        .await
        .expect("identity");
    assert_eq!(
        identity.to_string(),
        "CRS328-24P-4S+, version 7.24.2 (stable), firmware 6.48.6"
    );
    assert_eq!(
        identity.serial_number.as_ref(),
        Some(&bench.switch.device().keys.serial_number)
    );
}

async fn prestera_before_7_15_is_unsupported(bench: Bench) {
    let words = "7.14.3 (stable) and switch chip Marvell-98DX3236; mirroring several ports by direction needs one Marvell Prestera 98DX or 98CX with RouterOS 7 from 7.15";
    bench
        .with(Profile::Crs305, &[])
        .await
        .fails_before_any_write(DeviceUnsupported, words)
        .await;
}

async fn old_versions_are_named(mut bench: Bench) {
    for (version, words) in [("7.15rc2", "7.15rc2"), ("7.9", "7.9"), ("6.49.21", "RouterOS 6")] {
        bench = bench.with_version(version, &[Quirk::NoUserKey]).await;
        bench.fails_before_any_write(DeviceUnsupported, words).await;
    }
}

async fn properties_of_another_family_do_not_pass_the_gate(bench: Bench) {
    bench
        .with(Profile::Hap, &[Quirk::ForeignProperties])
        .await
        .fails_before_any_write(DeviceUnsupported, "QCA-8337")
        .await;
}

async fn device_without_a_chip_is_unsupported(bench: Bench) {
    bench
        .with(Profile::Chr, &[])
        .await
        .fails_before_any_write(
            DeviceUnsupported,
            "CHR with RouterOS 7.23.1 (stable) and no switch chip",
        )
        .await;
}

async fn both_chips_of_an_rb2011_are_named(bench: Bench) {
    bench
        .with(Profile::Rb2011, &[])
        .await
        .fails_before_any_write(DeviceUnsupported, "Atheros-8327 and Atheros-8227")
        .await;
}

async fn port_of_another_chip_is_refused(bench: Bench) {
    bench
        .switch
        .device()
        .edit(PORT, "ether8", &[("switch", "switch2")]);
    bench
        .fails_before_any_write(DeviceUnsupported, "spec.target: ether8 is not a port of switch1")
        .await;
}

async fn bond_is_refused(bench: Bench) {
    let (bench, mut spec) = (bench.with_quirks(&[Quirk::Bond]).await, usual());
    spec.sources.push("bond1".into());
    assert!(
        bench
            .try_configure(&spec)
            .await
            .expect_err("a bond")
            .message
            .starts_with("spec.sources: bond1")
    );
    assert_eq!(bench.switch.device().writes, [""; 0]);
}

async fn former_leader_sends_no_write(mut bench: Bench) {
    bench.may_write = false;
    bench
        .fails_before_any_write(DependencyUnavailable, "not the leader")
        .await;
}
