//! Reading captures back, large ones from a real S3 server and hostile ones from servers that lie.

use std::io::Write;
use std::time::{Duration, Instant};

use sha2::{Digest, Sha256};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use trawl_api::CaptureJob;
use trawl_artifact::keys::{capture_key, manifest_key};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verify::timestamp;
use trawl_config::installation::Installation;
use trawl_fixtures::capture::{self, FIRST_PACKET_NS, PUBLIC_KEY, pcapng, sign};
use trawl_lifecycle::capture::ArtifactFact;
use trawl_operator::artifact::{ExpectedArtifact, verify};

use super::*;

const NAMESPACE: &str = "trawl-system";

fn job(uid: &str, max_size: &str) -> CaptureJob {
    serde_json::from_value(serde_json::json!({
        "apiVersion": "trawl.cloud/v1alpha1", "kind": "CaptureJob",
        "metadata": {"namespace": NAMESPACE, "name": "capture", "uid": uid},
        "spec": {"tapRef": {"name": "mirror"}, "targetNode": "node-1", "duration": "2s", "maxSize": max_size},
    }))
    .unwrap()
}

/// The manifest that a runner writes for `file`.
fn manifest(job: &CaptureJob, file: &[u8]) -> Manifest {
    let uid = job.metadata.uid.as_deref().unwrap();
    let mut manifest = capture::manifest(NAMESPACE, "capture", uid, file);
    manifest.tap.name = "mirror".into();
    manifest.node = "node-1".into();
    manifest.filter = None;
    manifest.bounds.duration_ms = 2_000;
    manifest.bounds.max_size_bytes = job.spec.max_size.bytes();
    manifest.ended_at = manifest.started_at + Duration::from_secs(2);
    manifest.loss_balance = None;
    manifest
}

fn installation() -> Installation {
    let digest = "0".repeat(64);
    Installation::from_yaml(&format!(
        "apiVersion: config.trawl.cloud/v1
namespace: {NAMESPACE}
images:
  runner: localhost/trawl/runner@sha256:{digest}
  reporter: localhost/trawl/reporter@sha256:{digest}
  sensor: localhost/trawl/sensor@sha256:{digest}
captured: {{socketDir: /run/trawl}}
store: {{profile: test, backend: {{directory: {{path: /var/lib/trawl/captures}}}}}}
secrets: {{runner: trawl-store-runner}}
signing: {{publicKeys: [{PUBLIC_KEY}]}}
"
    ))
    .unwrap()
}

async fn found(store: &Store, job: &CaptureJob) -> ArtifactFact {
    let expected = ExpectedArtifact {
        namespace: NAMESPACE,
        uid: job.metadata.uid.as_deref().unwrap(),
        status: &job.status.clone().unwrap_or_default(),
        job,
    };
    verify(store, &installation(), &expected).await
}

fn uid() -> String {
    format!("test-{}-{}", std::process::id(), Timestamp::now().as_nanosecond())
}

/// A capture of just under `size` bytes in packets of 1500, on disk.
fn large(size: u64) -> (tempfile::NamedTempFile, Manifest, CaptureJob) {
    let job = job(&uid(), "1Gi");
    let (head, one) = (pcapng(0), pcapng(1));
    let packet = {
        // The block of one packet of 60 bytes, made longer.
        let small = &one[head.len()..];
        let mut block = small[..28].to_vec();
        block.resize(28 + 1500, 7);
        let length = (block.len() as u32 + 4).to_le_bytes();
        block[4..8].copy_from_slice(&length);
        block[20..24].copy_from_slice(&1500u32.to_le_bytes());
        block[24..28].copy_from_slice(&1500u32.to_le_bytes());
        block.extend(length);
        block
    };
    let packets = (size - head.len() as u64) / packet.len() as u64;
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut out = std::io::BufWriter::with_capacity(1 << 20, file.as_file());
    let mut hash = Sha256::new();
    let mut put = |bytes: &[u8]| {
        hash.update(bytes);
        out.write_all(bytes).unwrap();
    };
    put(&head);
    (0..packets).for_each(|_| put(&packet));
    out.flush().unwrap();
    drop(out);
    let mut claims = manifest(&job, &one);
    claims.packet_count = packets;
    claims.size_bytes = head.len() as u64 + packets * packet.len() as u64;
    claims.sha256 = hex::encode(hash.finalize());
    (file, claims, job)
}

#[tokio::test(flavor = "multi_thread")]
async fn one_gigabyte_is_verified_in_constant_memory() {
    // The measurement needs a process of its own, which nextest gives to each test.
    let (file, claims, job) = large(1 << 30);
    let uid = job.metadata.uid.clone().unwrap();
    let (runner, operator) = (
        open("trawl-artifacts", "runner"),
        open("trawl-artifacts", "operator"),
    );
    let (capture, about) = (capture_key(NAMESPACE, &uid), manifest_key(NAMESPACE, &uid));
    // Everything that is allocated once is there before it is measured.
    runner.check_conditional_writes().await.unwrap();
    let _ = operator.head(&capture).await;
    // What the peak is counted from.
    std::fs::write("/proc/self/clear_refs", "5").unwrap();
    let before = memory("VmRSS:");
    let begun = Instant::now();
    let upload = runner.upload(&capture, file.path(), claims.size_bytes, &claims.sha256);
    upload.unwrap().attempt().await.unwrap();
    let uploaded = begun.elapsed();
    let text = sign(claims.clone()).to_json().unwrap();
    runner.put_if_absent(&about, text.into()).await.unwrap();
    let begun = Instant::now();
    match found(&operator, &job).await {
        ArtifactFact::Verified(artifact) => assert_eq!(artifact.manifest.sha256, claims.sha256),
        other => panic!("{other:?}"),
    }
    let verified = begun.elapsed();
    let grown = memory("VmHWM:").saturating_sub(before);
    println!("1 GiB: upload {uploaded:.1?}, verification {verified:.1?}, peak memory +{grown} KiB");
    assert!(grown < 32 * 1024, "{grown} KiB were needed");
    operator.delete(&capture).await.unwrap();
    operator.delete(&about).await.unwrap();
}

/// Which lie the server tells about the capture; the manifest is always delivered as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lie {
    None,
    /// Fewer bytes than announced, then the connection is closed.
    Short,
    /// Announced and delivered: only half of it.
    Half,
    /// Other bytes of the same number.
    Other,
    /// Announced: more than any capture may have.
    Huge,
    /// One byte now and then.
    Slow,
    /// 200 with an error as the body.
    Error,
    /// The bucket says that nothing is there.
    Missing,
}

/// A server that holds one capture and lies about it.
async fn liar(lie: Lie, capture: Vec<u8>, about: Vec<u8>) -> Store {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let (capture, about) = (capture.clone(), about.clone());
            tokio::spawn(async move {
                let mut head = vec![];
                while !head.ends_with(b"\r\n\r\n") {
                    let Ok(byte) = stream.read_u8().await else { return };
                    head.push(byte);
                }
                let head = String::from_utf8_lossy(&head).into_owned();
                let line = head.lines().next().unwrap_or_default();
                let of_capture = line.contains("capture.pcapng");
                let half = capture.len() / 2;
                let (status, announced, body) = match lie {
                    _ if !of_capture => (200, about.len(), about),
                    Lie::None | Lie::Slow => (200, capture.len(), capture),
                    Lie::Short => (200, capture.len(), capture[..half].to_vec()),
                    Lie::Half => (200, half, capture[..half].to_vec()),
                    Lie::Other => (200, capture.len(), vec![0; capture.len()]),
                    Lie::Huge => (200, 1 << 40, capture),
                    Lie::Error => {
                        let text = b"<Error><Code>InternalError</Code></Error>".to_vec();
                        (200, text.len(), text)
                    }
                    Lie::Missing => {
                        let text = b"<Error><Code>NoSuchKey</Code></Error>".to_vec();
                        (404, text.len(), text)
                    }
                };
                let answer = format!(
                    "HTTP/1.1 {status} x\r\nContent-Length: {announced}\r\nETag: \"x\"\r\n\
                     Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\nConnection: close\r\n\r\n"
                );
                let _ = stream.write_all(answer.as_bytes()).await;
                if line.starts_with("HEAD") {
                    return;
                }
                if lie == Lie::Slow && of_capture {
                    for byte in body {
                        let _ = stream.write_all(&[byte]).await;
                        tokio::time::sleep(Duration::from_millis(1)).await;
                    }
                } else {
                    let _ = stream.write_all(&body).await;
                }
                let _ = stream.shutdown().await;
            });
        }
    });
    let config = StoreConfig {
        profile: "test".into(),
        backend: StoreBackend::S3(S3Config {
            endpoint,
            bucket: "bucket".into(),
            region: "us-east-1".into(),
            path_style: true,
            allow_http: true,
            ca_pem: None,
            proxy: None,
        }),
    };
    Store::open(&config, &Path::new(&get("S3_CREDENTIALS")).join("operator")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_read_is_inconclusive_and_wrong_bytes_are_a_mismatch() {
    // Small enough that nobody looks for parts.
    let job = job("some-uid", "1Mi");
    let file = pcapng(20);
    let claims = sign(manifest(&job, &file));
    for lie in [
        Lie::None,
        Lie::Short,
        Lie::Half,
        Lie::Other,
        Lie::Huge,
        Lie::Slow,
        Lie::Error,
        Lie::Missing,
    ] {
        let store = liar(lie, file.clone(), claims.to_json().unwrap()).await;
        let fact = found(&store, &job).await;
        let as_expected = match lie {
            Lie::None | Lie::Slow => matches!(fact, ArtifactFact::Verified(_)),
            Lie::Short => matches!(fact, ArtifactFact::Inconclusive(_)),
            Lie::Missing => matches!(fact, ArtifactFact::Incomplete(_)),
            Lie::Half | Lie::Other | Lie::Huge | Lie::Error => matches!(fact, ArtifactFact::Mismatch(_)),
        };
        assert!(as_expected, "{lie:?}: {fact:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn verification_deletes_the_rest_of_an_interrupted_upload() {
    let root = tempfile::tempdir().unwrap();
    let mut installation = installation();
    installation.store.backend = StoreBackend::Directory(trawl_config::store::DirectoryConfig {
        path: root.path().to_str().unwrap().into(),
    });
    let store = Store::open(&installation.store, Path::new("/nonexistent")).unwrap();
    let left = root
        .path()
        .join(format!("{}#1", capture_key(NAMESPACE, "some-uid")));
    std::fs::create_dir_all(left.parent().unwrap()).unwrap();
    std::fs::write(&left, "half").unwrap();
    let job = job("some-uid", "1Mi");
    let expected = ExpectedArtifact {
        namespace: NAMESPACE,
        uid: "some-uid",
        status: &job.status.clone().unwrap_or_default(),
        job: &job,
    };
    assert_eq!(
        verify(&store, &installation, &expected).await,
        ArtifactFact::Absent
    );
    assert!(!left.exists());
}

/// Blocks that cost the one who reads them more than the one who sent them, each repeated to `size` bytes.
fn hostile(size: usize) -> Vec<(&'static str, Vec<u8>)> {
    let block = |kind: u32, body: &[u8]| {
        let length = (body.len() as u32 + 12).to_le_bytes();
        [&kind.to_le_bytes()[..], &length, body, &length].concat()
    };
    let head = pcapng(0);
    let repeated = |unit: &[u8]| {
        let mut out = head.clone();
        while out.len() + unit.len() <= size {
            out.extend_from_slice(unit);
        }
        out
    };
    let section = |options: &[u8]| {
        let fixed = [&0x1A2B_3C4Du32.to_le_bytes()[..], &[1, 0, 0, 0], &[0xFF; 8]].concat();
        block(0x0A0D_0D0A, &[&fixed[..], options].concat())
    };
    let comment = |length: u16| {
        let head = [&1u16.to_le_bytes()[..], &length.to_le_bytes()].concat();
        [&head[..], &vec![b'c'; usize::from(length)], &[0; 4]].concat()
    };
    let giant = [&6u32.to_le_bytes()[..], &0xFFFF_FFFCu32.to_le_bytes()].concat();
    let empty = [&99u32.to_le_bytes()[..], &0u32.to_le_bytes(), &[0; 4]].concat();
    vec![
        ("empty blocks of an unknown kind", repeated(&block(99, &[]))),
        (
            "sections with the longest comment",
            repeated(&section(&comment(65_000))),
        ),
        (
            "sections full of empty options",
            repeated(&section(&[1, 0, 0, 0].repeat(16_000))),
        ),
        (
            "a block of four gigabytes",
            repeated(&[giant, vec![0; 4096]].concat()),
        ),
        ("a block of no length", repeated(&empty)),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_object_costs_little_memory_and_time() {
    // The measurement needs a process of its own, which nextest gives to each test.
    let size = 16 << 20;
    for (what, file) in hostile(size) {
        let job = job("some-uid", "1Gi");
        let mut claims = manifest(&job, &pcapng(0));
        claims.size_bytes = file.len() as u64;
        claims.sha256 = hex::encode(Sha256::digest(&file));
        claims.ended_at = timestamp(FIRST_PACKET_NS + 2_000_000_000).unwrap();
        let root = tempfile::tempdir().unwrap();
        let config = StoreConfig {
            profile: "test".into(),
            backend: StoreBackend::Directory(trawl_config::store::DirectoryConfig {
                path: root.path().to_str().unwrap().into(),
            }),
        };
        let store = Store::open(&config, Path::new("/nonexistent")).unwrap();
        let place = root.path().join(capture_key(NAMESPACE, "some-uid"));
        std::fs::create_dir_all(place.parent().unwrap()).unwrap();
        std::fs::write(place, file).unwrap();
        let text = sign(claims.clone()).to_json().unwrap();
        store
            .put_if_absent(&manifest_key(NAMESPACE, "some-uid"), text.into())
            .await
            .unwrap();
        std::fs::write("/proc/self/clear_refs", "5").unwrap();
        let (before, begun) = (memory("VmRSS:"), Instant::now());
        let fact = found(&store, &job).await;
        let (grown, took) = (memory("VmHWM:").saturating_sub(before), begun.elapsed());
        println!("16 MiB of {what}: {took:.1?}, peak memory +{grown} KiB, {fact:?}");
        let sound = what.starts_with("empty") || what.starts_with("sections");
        assert_eq!(
            matches!(fact, ArtifactFact::Verified(_)),
            sound,
            "{what}: {fact:?}"
        );
        assert!(grown < 12 * 1024, "{what}: {grown} KiB were needed");
        assert!(took < Duration::from_secs(60), "{what}: {took:?}");
    }
}
