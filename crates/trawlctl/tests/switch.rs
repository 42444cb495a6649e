//! `trawlctl mirror check` against the stand-in device, without a cluster.

use serde_json::json;
use trawl_api::MirrorProvider;
use trawl_testbed::command::{Finished, isolated, run_with_input};
use trawl_testbed::routeros::{Options, Profile, Quirk, StandIn};

/// Checks the sample of `provider` with its Secret, both after `edit`. Nothing may be written or revealed.
async fn check(profile: Profile, provider: MirrorProvider, edit: (&str, &str)) -> Finished {
    let directory = tempfile::tempdir().expect("directory");
    let options = Options::new(profile, &[Quirk::ForeignMirror, Quirk::TargetInBridge]);
    let switch = StandIn::start(&options, directory.path())
        .await
        .expect("stand-in");
    let (sample, secret) = match provider {
        MirrorProvider::MikroTikRouterOS7 => ("portmirror", "lab-switch"),
        MirrorProvider::MikroTikRouterOS7SSH => ("portmirror-ssh", "core-switch"),
    };
    let manifests = format!(
        "{}\n---\n{}",
        trawl_fixtures::cases::sample(sample),
        json!(switch.secret(secret, provider))
    );
    let mut command = isolated(env!("CARGO_BIN_EXE_trawlctl"));
    command.args(["mirror", "check", "-f", "-"]);
    let done = run_with_input(command, &manifests.replace(edit.0, edit.1)).await;
    let device = switch.device();
    assert_eq!(device.writes, [""; 0]);
    device.keys.assert_not_in(&format!("{done:?}"));
    done
}

#[tokio::test]
async fn check_shows_the_device_its_mirror_and_the_writes() {
    for &provider in MirrorProvider::ALL {
        let done = check(Profile::Crs328, provider, ("", "")).await;
        for words in [
            "CRS328",
            "ether3 (Both) to ether4",
            "1. stop mirroring ether3",
            "member of the bridge",
            "can do this",
        ] {
            assert!(done.code == 0 && done.out.contains(words), "{words}: {done:?}");
        }
    }
}

#[tokio::test]
async fn check_says_why_a_manifest_cannot_be_applied() {
    for (profile, edit, code, words) in [
        (Profile::Crs305, ("", ""), 1, "DeviceUnsupported: found CRS305"),
        (Profile::Rb5009, ("", ""), 1, "spec.target: ether24 is not a port"),
        (Profile::Crs328, ("direction", "directon"), 2, "spec.directon"),
        (
            Profile::Crs328,
            ("\"password", "\"pasword"),
            1,
            "password is missing",
        ),
        (Profile::Crs328, ("stringData", "data"), 2, "base64"),
        (
            Profile::Crs328,
            ("\"Secret", "\"ConfigMap"),
            1,
            "the Secret lab-switch is not in the files",
        ),
        (Profile::Crs328, ("PortMirror", "Pod"), 2, "no PortMirror"),
    ] {
        let done = check(profile, MirrorProvider::MikroTikRouterOS7, edit).await;
        assert!(done.code == code && done.err.contains(words), "{words}: {done:?}");
    }
}
