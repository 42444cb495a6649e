//! Permissions of each credential, TLS trust, and errors of unavailable servers.

use super::*;

#[tokio::test]
async fn every_request_to_a_missing_server_is_unreachable() {
    let port = trawl_fixtures::unique::address().port();
    let config = S3Config {
        endpoint: format!("https://127.0.0.1:{port}"),
        ..s3_config()
    };
    let store = s3_store(config, credentials_of("operator"));
    let key = "captures/test/uid/capture.pcapng";
    let answers = [
        store.put_if_absent(key, Bytes::from_static(b"x")).await.map(drop),
        store.head(key).await.map(drop),
        store.get(key).await.map(drop),
        store.list("captures/test/uid").await.map(drop),
        store.delete(key).await,
    ];
    for answer in answers {
        let error = answer.unwrap_err();
        assert!(
            error.is_retryable() && matches!(error, StoreError::Unreachable { .. }),
            "{error}"
        );
    }
}

#[tokio::test]
async fn does_not_trust_a_certificate_outside_the_bundle() {
    let other = "-----BEGIN CERTIFICATE-----
MIIBfTCCASOgAwIBAgIUE7f1pS0eVnG8vT1b1d0m1d0m1d0wCgYIKoZIzj0EAwIw
-----END CERTIFICATE-----";
    let config = S3Config {
        ca_pem: Some(other.into()),
        ..s3_config()
    };
    let config = StoreConfig {
        profile: "test".into(),
        backend: StoreBackend::S3(config),
    };
    let opened = Store::open(&config, &credentials_of("operator"));
    assert!(
        matches!(opened, Err(StoreError::Invalid { .. })),
        "a damaged bundle must not open a store"
    );
    let config = S3Config {
        ca_pem: None,
        ..s3_config()
    };
    let error = s3_store(config, credentials_of("operator"))
        .head("captures/a")
        .await
        .unwrap_err();
    assert!(matches!(error, StoreError::Unreachable { .. }), "{error}");
}

#[tokio::test]
async fn does_not_trust_a_certificate_of_another_authority() {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut other = rcgen::CertificateParams::new(vec![]).unwrap();
    other.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let config = S3Config {
        ca_pem: Some(other.self_signed(&key).unwrap().pem()),
        ..s3_config()
    };
    let store = s3_store(config, credentials_of("runner"));
    let answers = [
        store.head("captures/a").await.map(drop),
        store
            .put_if_absent("captures/a", Bytes::from_static(b"x"))
            .await
            .map(drop),
        store.check_conditional_writes().await,
    ];
    for answer in answers {
        assert!(
            matches!(&answer, Err(StoreError::Unreachable { problem }) if problem.contains("TLS trust")),
            "{answer:?}"
        );
    }
}

#[tokio::test]
async fn wrong_credential_is_denied_and_not_shown() {
    let wrong = tempfile::tempdir().unwrap();
    std::fs::write(wrong.path().join("access-key-id"), "nobody").unwrap();
    std::fs::write(wrong.path().join("secret-access-key"), "hush-hush").unwrap();
    let store = s3_store(s3_config(), wrong.path().into());
    let key = "captures/test/uid/capture.pcapng";
    for answer in [
        store.put_if_absent(key, Bytes::from_static(b"x")).await.map(drop),
        store.head(key).await.map(drop),
        store.get(key).await.map(drop),
        store.delete(key).await,
    ] {
        let error = answer.unwrap_err();
        assert!(matches!(error, StoreError::Denied { .. }), "{error}");
        let shown = format!("{error} {error:?} {store:?}");
        assert!(
            !shown.contains("hush-hush") && !shown.contains("nobody"),
            "{shown}"
        );
    }
}

#[tokio::test]
async fn rotated_credential_takes_effect_without_a_new_client() {
    let directory = tempfile::tempdir().unwrap();
    let write = |id: &str, secret: &str| {
        std::fs::write(directory.path().join("access-key-id"), id).unwrap();
        std::fs::write(directory.path().join("secret-access-key"), secret).unwrap();
    };
    let runner = credentials_of("runner");
    let read = |name| std::fs::read_to_string(runner.join(name)).unwrap();
    write("nobody", "nothing");
    let store = s3_store(s3_config(), directory.path().into());
    let key = format!("{}/capture.pcapng", prefix());
    let before = store.put_if_absent(&key, Bytes::from_static(b"x")).await;
    assert!(matches!(before, Err(StoreError::Denied { .. })), "{before:?}");
    write(&read("access-key-id"), &read("secret-access-key"));
    store.put_if_absent(&key, Bytes::from_static(b"x")).await.unwrap();
}

#[tokio::test]
async fn runner_can_only_create() {
    let stores = s3();
    let key = stores.key("capture.pcapng");
    stores
        .runner
        .put_if_absent(&key, Bytes::from_static(b"x"))
        .await
        .unwrap();
    for answer in [
        stores.runner.get(&key).await.map(drop),
        stores.runner.head(&key).await.map(drop),
        stores.runner.list(&stores.prefix).await.map(drop),
        stores.runner.delete(&key).await,
    ] {
        assert!(matches!(answer, Err(StoreError::Denied { .. })), "{answer:?}");
    }
    assert_eq!(content(&stores.operator, &key).await, b"x");
}

#[tokio::test]
async fn gateway_can_only_read() {
    let stores = s3();
    let key = stores.key("capture.pcapng");
    stores
        .runner
        .put_if_absent(&key, Bytes::from_static(b"x"))
        .await
        .unwrap();
    assert_eq!(content(&stores.gateway, &key).await, b"x");
    let new = stores
        .gateway
        .put_if_absent(&stores.key("manifest.json"), Bytes::from_static(b"y"))
        .await;
    assert!(matches!(new, Err(StoreError::Denied { .. })), "{new:?}");
    let deleted = stores.gateway.delete(&key).await;
    // Some servers let it list the versions.
    assert!(
        matches!(
            deleted,
            Err(StoreError::Denied { .. } | StoreError::Remains { .. })
        ),
        "{deleted:?}"
    );
    assert_eq!(content(&stores.operator, &key).await, b"x");
}

#[tokio::test]
async fn missing_bucket_is_not_a_missing_object() {
    let config = S3Config {
        bucket: "no-such-bucket".into(),
        ..s3_config()
    };
    let store = s3_store(config, credentials_of("admin"));
    let mut answers = vec![
        store.get("captures/a").await.map(drop),
        store.list("captures").await.map(drop),
    ];
    // SeaweedFS would create the bucket for an administrator.
    if env("S3_SERVER") != "seaweedfs" {
        answers.push(store.put_if_absent("captures/a", "x".into()).await.map(drop));
    }
    for answer in answers {
        assert!(matches!(answer, Err(StoreError::Invalid { .. })), "{answer:?}");
    }
}

#[tokio::test]
async fn operator_creates_annexes_and_no_evidence() {
    let (store, prefix) = (s3_store(s3_config(), credentials_of("operator")), prefix());
    for (name, is_allowed) in [
        ("annex.json", true),
        ("manifest.json", false),
        ("capture.pcapng", false),
    ] {
        let answer = store
            .put_if_absent(&format!("{prefix}/{name}"), Bytes::from_static(b"x"))
            .await;
        assert_eq!(answer.is_ok(), is_allowed, "{name}: {answer:?}");
    }
}
