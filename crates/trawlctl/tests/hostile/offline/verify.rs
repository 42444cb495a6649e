//! `trawlctl capture verify` on genuine and forged evidence.

use std::os::unix::fs::PermissionsExt;

use serde_json::json;
use tempfile::TempDir;
use trawl_artifact::signature::SigningKey;
use trawl_client::handover::{self, Part};
use trawl_fixtures::capture::{PUBLIC_KEY, manifest, signed_json};
use trawl_search::filter::Id;

use super::*;
use crate::{FakeServer, answer};

const FILE: &str = "x.pcapng";
const MANIFEST: &str = "x.pcapng.manifest.json";
const ARCHIVE: &str = "x.tar";
const SENSOR_KEYS: &str = "home/.local/state/trawl/public-keys";

/// A working directory with a signed capture, its handover, and the signer's key beside them.
struct Case {
    directory: TempDir,
    key: String,
}

impl Case {
    fn new() -> Self {
        let (key, content) = (SigningKey::generate().unwrap().0, pcapng(10));
        let case = Self {
            directory: TempDir::new().unwrap(),
            key: key.public_key(),
        };
        let mut manifest = manifest("ns", "x", "uid", &content);
        key.sign(&mut manifest).unwrap();
        let json = manifest.to_json().unwrap();
        case.write(FILE, content);
        case.write(MANIFEST, &json);
        case.write("public-key", &case.key);
        let documents = [
            (Part::PublicKey.into(), case.key.clone().into()),
            (Part::Manifest.into(), json),
        ];
        let (capture, mut archive) = (fs::File::open(case.path(FILE)).unwrap(), Vec::new());
        handover::write(
            Id(1),
            &documents,
            &[&capture],
            jiff::Timestamp::now(),
            &mut archive,
        )
        .unwrap();
        case.write(ARCHIVE, archive);
        case
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).unwrap();
    }

    fn set_mode(&self, name: &str, mode: u32) {
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).unwrap();
    }

    /// Records the signer as a sensor of this user.
    fn trust_as_sensor(&self) {
        fs::create_dir_all(self.path(SENSOR_KEYS)).unwrap();
        self.set_mode(SENSOR_KEYS, 0o755);
        for (name, content) in [("damaged", "?"), ("key", &self.key)] {
            self.write(&format!("{SENSOR_KEYS}/{name}"), content);
            self.set_mode(&format!("{SENSOR_KEYS}/{name}"), 0o644);
        }
    }

    /// Writes a kubeconfig for a server that has this answer to every request.
    async fn use_cluster(&self, status: u16, body: Value) -> FakeServer {
        let api = FakeServer::start(move |_| answer(status, &[], body.to_string())).await;
        let kubeconfig = json!({
            "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c"}}],
            "clusters": [{"name": "c", "cluster": {"server": api.url(), "certificate-authority": api.ca}}],
        });
        self.write("kubeconfig", kubeconfig.to_string());
        api
    }

    /// Runs `trawlctl capture`, without a usable directory for temporary files.
    async fn capture(&self, args: &[&str]) -> Finished {
        let mut command = trawlctl();
        command.current_dir(&self.directory).arg("capture").args(args);
        command
            .env("HOME", self.path("home"))
            .env_remove("XDG_STATE_HOME");
        command
            .env("KUBECONFIG", "kubeconfig")
            .env("TMPDIR", self.path("absent"));
        run(command).await
    }

    async fn assert_verified(&self, args: &[&str]) {
        let done = self.capture(&[&["verify", "-o=json"], args].concat()).await;
        assert_eq!(done.code, 0, "{args:?}: {done:?}");
        assert_eq!(
            serde_json::from_str::<Value>(&done.out).unwrap()["verified"],
            true
        );
    }

    async fn assert_trusted_without_a_flag(&self) {
        for file in [FILE, ARCHIVE] {
            self.assert_verified(&[file]).await;
        }
        let done = self.capture(&["view", FILE]).await;
        assert!(done.out.contains("signature verified"), "{done:?}");
    }

    async fn assert_fails(&self, args: &[&str], cause: &str) {
        for format in [&[][..], &["-o=json"]] {
            let done = self.capture(&[&["verify"], format, args].concat()).await;
            assert!(done.code == 1 && done.err.contains(cause), "{args:?}: {done:?}");
            assert!(
                !done.out.replace("\"verified\": false", "").contains("verified"),
                "{done:?}"
            );
            assert!(!done.err.contains("--no-signature-check"), "{done:?}");
        }
    }
}

fn configuration(key: &str) -> Value {
    json!({"metadata": {}, "data": {"trawl.yaml": format!("signing: {{publicKeys: ['{key}']}}")}})
}

#[tokio::test]
async fn handover_has_labelled_hashes_of_itself_and_its_capture() {
    let case = Case::new();
    let done = case
        .capture(&["verify", ARCHIVE, "--manifest-key", &case.key])
        .await;
    let json = case
        .capture(&["verify", "-o=json", ARCHIVE, "--manifest-key", &case.key])
        .await;
    let json: Value = serde_json::from_str(&json.out).unwrap();
    for (file, label, reported) in [
        (ARCHIVE, "tar sha256:    ", &json["tar"]),
        (FILE, "pcapng sha256: ", &json),
    ] {
        let hash = manifest("ns", "x", "uid", &fs::read(case.path(file)).unwrap()).sha256;
        assert!(done.out.contains(&format!("\n{label}{hash}\n")), "{done:?}");
        assert_eq!(reported["sha256"], hash);
    }
}

#[tokio::test]
async fn follow_warns_of_a_missing_trigger_packet_without_a_manifest() {
    use trawl_artifact::verdict::{Finding, Verdict};
    use trawl_pcapng::write::{FileHeader, header};
    let case = Case::new();
    let file = header(&FileHeader {
        comments: &[Verdict::new(Finding::PacketsLost, "why").to_comment()],
        ..FileHeader::default()
    });
    case.write("bare.pcapng", file);
    let done = case.capture(&["follow", "bare.pcapng"]).await;
    assert!(done.err.starts_with("warning: PacketsLost: why\n"), "{done:?}");
}

#[tokio::test]
async fn key_that_comes_with_the_evidence_is_not_trusted() {
    let case = Case::new();
    for file in [FILE, ARCHIVE] {
        case.assert_fails(&[file], "no trusted key").await;
        case.assert_fails(&[file, "--manifest-key", PUBLIC_KEY], "not trusted here")
            .await;
        case.assert_verified(&[file, "--manifest-key", &case.key]).await;
    }
    let done = case.capture(&["view", FILE]).await;
    assert!(done.code == 0 && !done.out.contains("verified"), "{done:?}");
}

#[tokio::test]
async fn keys_of_own_sensors_need_no_flag_unless_others_can_write_them() {
    let case = Case::new();
    case.trust_as_sensor();
    case.assert_trusted_without_a_flag().await;
    case.assert_fails(&[FILE, "--manifest-key", PUBLIC_KEY], "not trusted here")
        .await;
    case.set_mode(SENSOR_KEYS, 0o777);
    case.assert_fails(&[FILE], "another user can write it").await;
}

#[tokio::test]
async fn keys_of_the_cluster_need_no_flag() {
    let case = Case::new();
    let _api = case.use_cluster(200, configuration(&case.key)).await;
    case.assert_trusted_without_a_flag().await;
    let _api = case.use_cluster(200, configuration(PUBLIC_KEY)).await;
    case.assert_fails(&[ARCHIVE], "not trusted here").await;
}

#[tokio::test]
async fn missing_permission_is_named() {
    let (case, permission) = (
        Case::new(),
        "the role trawl-analyst, which grants get on configmaps",
    );
    let message = r#"configmaps "trawl-config" is forbidden: User "u" cannot get resource "configmaps" in API group """#;
    let denial = json!({"status": "Failure", "reason": "Forbidden", "message": message, "code": 403});
    let _api = case.use_cluster(403, denial).await;
    case.assert_fails(&[FILE], permission).await;
    let done = case.capture(&["download", "x", "-o", "y.pcapng"]).await;
    assert!(
        done.err.contains(permission) && !done.err.contains("--no-signature-check"),
        "{done:?}"
    );
}

#[tokio::test]
async fn changed_file_or_manifest_fails_and_so_does_a_missing_manifest() {
    let case = Case::new();
    case.trust_as_sensor();
    let json = fs::read_to_string(case.path(MANIFEST)).unwrap();
    case.write(MANIFEST, json.replace("sensor-1", "sensor-2"));
    case.assert_fails(&[FILE], "changed after it was signed").await;
    let mut unsigned = manifest("ns", "x", "uid", &pcapng(10));
    unsigned.signature = None;
    case.write(MANIFEST, unsigned.to_json().unwrap());
    case.assert_fails(&[FILE], "not signed").await;
    case.write(MANIFEST, json);
    case.write(FILE, pcapng(9));
    case.assert_fails(&[FILE], "sha256").await;
    case.assert_fails(&[FILE, "--no-signature-check"], "sha256").await;
    fs::remove_file(case.path(MANIFEST)).unwrap();
    case.assert_fails(&[FILE], "no manifest").await;
}

#[tokio::test]
async fn status_of_a_job_replaces_no_signature() {
    let case = Case::new();
    let mut job: Value = serde_saphyr::from_str(JOB).unwrap();
    job["status"] = json!({"sha256": crate::sha256(&pcapng(10))});
    let _api = case.use_cluster(200, job).await;
    case.assert_verified(&[FILE, "--job=x", "--manifest-key", &case.key])
        .await;
    case.write(FILE, pcapng(9));
    case.write(MANIFEST, signed_json(manifest("ns", "x", "uid", &pcapng(9))));
    case.assert_fails(
        &[FILE, "--job=x", "--manifest-key", PUBLIC_KEY],
        "the status says",
    )
    .await;
    case.write(FILE, pcapng(10));
    fs::remove_file(case.path(MANIFEST)).unwrap();
    case.assert_fails(&[FILE, "--job=x"], "no manifest").await;
}

#[tokio::test]
async fn nothing_is_called_verified_without_a_signature_check() {
    let case = Case::new();
    case.write("bare.pcapng", pcapng(3));
    for file in [FILE, ARCHIVE, "bare.pcapng"] {
        let done = case.capture(&["verify", file, "--no-signature-check"]).await;
        assert!(done.code == 0 && !done.out.contains("verified"), "{done:?}");
        let done = case
            .capture(&["verify", file, "--no-signature-check", "-o=json"])
            .await;
        assert!(done.out.contains("\"verified\": null"), "{done:?}");
    }
}

#[tokio::test]
async fn key_may_be_pasted_or_in_a_file_of_any_editor() {
    let case = Case::new();
    let text = format!("\u{feff} {PUBLIC_KEY}\r\n\r\n\t{} \r\n", case.key);
    case.write("utf-8", &text);
    case.write(
        "utf-16",
        Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)),
    );
    for value in [&text, "utf-8", "utf-16"] {
        case.assert_verified(&[FILE, "--manifest-key", value]).await;
    }
    case.write("empty", "\n");
    for value in ["", "empty", MANIFEST, "home", "."] {
        let done = case.capture(&["verify", FILE, "--manifest-key", value]).await;
        assert!(
            done.code == 2 && done.err.contains("--manifest-key: "),
            "{done:?}"
        );
    }
}

/// A tar entry whose size field has these bytes.
fn entry(name: &str, size: &[u8], content: &[u8]) -> Vec<u8> {
    let (mut block, path) = (vec![0; 512], format!("{}/{name}", handover::name(Id(1))));
    block[..path.len()].copy_from_slice(path.as_bytes());
    block[100..124].copy_from_slice(b"0000600\x000000000\x000000000\x00");
    block[124..124 + size.len()].copy_from_slice(size);
    block[136..156].copy_from_slice(b"00000000000\0        ");
    block[257..265].copy_from_slice(b"ustar\x0000");
    let sum: u32 = block.iter().copied().map(u32::from).sum();
    block[148..156].copy_from_slice(format!("{sum:07o}\0").as_bytes());
    block.extend(content);
    block.resize(block.len().next_multiple_of(512), 0);
    block
}

#[tokio::test]
async fn handover_fails_if_tar_unpacks_another_capture_or_none() {
    let case = Case::new();
    let plain = |name, content: &[u8]| entry(name, format!("{:011o}", content.len()).as_bytes(), content);
    let json = plain(
        "capture.pcapng.manifest.json",
        &fs::read(case.path(MANIFEST)).unwrap(),
    );
    let (genuine, other) = (
        plain("capture.pcapng", &pcapng(10)),
        plain("capture.pcapng", &pcapng(9)),
    );
    let binary_size = [&b"\x80\x01\0\0"[..], &(other.len() as u64).to_be_bytes()].concat();
    let end = vec![0; 1024];
    for (entries, unpacked) in [
        (vec![genuine.clone()], Some(pcapng(10))),
        (
            vec![
                genuine.clone(),
                entry("README.txt", b"+0", b""),
                plain("timeline.txt", &other),
            ],
            Some(pcapng(9)),
        ),
        (
            vec![genuine.clone(), entry("timeline.txt", &binary_size, &other)],
            Some(pcapng(9)),
        ),
        (vec![end.clone(), genuine.clone()], None),
    ] {
        case.write(ARCHIVE, [&json[..], &entries.concat(), &end].concat());
        let directory = TempDir::new().unwrap();
        let mut tar = std::process::Command::new("tar");
        tar.arg("--strip-components=1").arg("-xf").arg(case.path(ARCHIVE));
        tar.current_dir(&directory).output().unwrap();
        assert_eq!(fs::read(directory.path().join("capture.pcapng")).ok(), unpacked);
        let args = [ARCHIVE, "--manifest-key", &case.key];
        match unpacked == Some(pcapng(10)) {
            true => case.assert_verified(&args).await,
            false => case.assert_fails(&args, "do not rely on this archive").await,
        }
    }
}

#[tokio::test]
async fn every_capture_of_an_archive_must_match_and_be_signed() {
    let case = Case::new();
    let flags = [ARCHIVE, "--manifest-key", PUBLIC_KEY];
    let contents = [pcapng(2), pcapng(3)];
    let signed = |content: &[u8]| signed_json(manifest("ns", "x", "uid", content));
    let write = |second_manifest: Vec<u8>| {
        let files = contents.each_ref().map(|content| {
            case.write(&content.len().to_string(), content);
            fs::File::open(case.path(&content.len().to_string())).unwrap()
        });
        let documents = [
            (Part::Manifest.of(0), signed(&contents[0])),
            (Part::Manifest.of(1), second_manifest),
        ];
        let mut archive = Vec::new();
        handover::write(
            Id(1),
            &documents,
            &files.each_ref(),
            jiff::Timestamp::now(),
            &mut archive,
        )
        .unwrap();
        case.write(ARCHIVE, archive);
    };
    write(signed(&contents[1]));
    case.assert_verified(&flags).await;
    let done = case.capture(&[&["verify"], &flags[..]].concat()).await;
    assert!(done.out.contains("each of the 2 captures"), "{done:?}");
    write(signed(&contents[0]));
    case.assert_fails(&flags, "capture-2.pcapng: ").await;
    write(fs::read(case.path(MANIFEST)).unwrap());
    case.assert_fails(&flags, "not trusted").await;
}
