//! Deletion in buckets with and without versioning, delete markers and legal holds.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::HttpRequestBody;

use super::*;

/// Sends a signed request with the credential of `who`, and returns status and body.
pub async fn request(who: &str, method: &str, path: &str, body: &str) -> (u16, String) {
    request_with(&web(), who, method, path, body, &[]).await
}

async fn request_with(
    web: &reqwest::Client,
    who: &str,
    method: &str,
    path: &str,
    body: &str,
    headers: &[(&str, &str)],
) -> (u16, String) {
    use sha2::Digest;
    let read = |name| std::fs::read_to_string(credentials_of(who).join(name)).unwrap();
    let credential = AwsCredential {
        key_id: read("access-key-id"),
        secret_key: read("secret-access-key"),
        token: None,
    };
    let url = format!("{}{path}", env("S3_ENDPOINT"));
    let digest = sha2::Sha256::digest(body.as_bytes());
    let mut request = http::Request::builder()
        .method(method)
        .uri(&url)
        .header("x-amz-checksum-sha256", STANDARD.encode(digest));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let mut request = request.body(HttpRequestBody::empty()).unwrap();
    AwsAuthorizer::new(&credential, "s3", &env("S3_REGION"))
        .try_authorize(&mut request, Some(&digest))
        .unwrap();
    let answer = web
        .request(request.method().clone(), &url)
        .headers(request.headers().clone())
        .body(body.to_owned())
        .send()
        .await
        .unwrap();
    (answer.status().as_u16(), answer.text().await.unwrap())
}

async fn expect(status: u16, who: &str, method: &str, path: &str, body: &str) {
    let (got, text) = request(who, method, path, body).await;
    assert_eq!(got, status, "{method} {path} as {who}: {text}");
}

/// A new bucket in which the operator has certain permissions on versitygw, and all on other servers.
struct Bucket {
    name: String,
    operator: Store,
    web: reqwest::Client,
}

impl Bucket {
    async fn make(headers: &[(&str, &str)], object_actions: &str) -> Self {
        let name = prefix().replace("captures/test/", "test-");
        let web = web();
        let (status, text) = request_with(&web, "admin", "PUT", &format!("/{name}"), "", headers).await;
        assert_eq!(status, 200, "{text}");
        let operator = std::fs::read_to_string(credentials_of("operator").join("access-key-id")).unwrap();
        let policy = format!(
            r#"{{"Version":"2012-10-17","Statement":[
            {{"Effect":"Allow","Principal":{{"AWS":["{operator}"]}},"Action":[{object_actions}],"Resource":"arn:aws:s3:::{name}/*"}},
            {{"Effect":"Allow","Principal":{{"AWS":["{operator}"]}},"Action":["s3:ListBucket","s3:ListBucketVersions","s3:ListBucketMultipartUploads"],"Resource":"arn:aws:s3:::{name}"}}]}}"#
        );
        let user = match env("S3_SERVER").as_str() {
            "versitygw" => {
                expect(204, "admin", "PUT", &format!("/{name}?policy="), &policy).await;
                "operator"
            }
            _ => "admin",
        };
        let config = S3Config {
            bucket: name.clone(),
            ..s3_config()
        };
        let operator = s3_store(config, credentials_of(user));
        Self { name, operator, web }
    }

    async fn versioning(&self, status: &str) {
        let body = format!(
            "<VersioningConfiguration xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">\
             <Status>{status}</Status></VersioningConfiguration>"
        );
        expect(200, "admin", "PUT", &format!("/{}?versioning=", self.name), &body).await;
    }

    async fn put(&self, key: &str, body: &str) {
        let path = format!("/{}/{key}", self.name);
        let (status, text) = request_with(&self.web, "admin", "PUT", &path, body, &[]).await;
        assert_eq!(status, 200, "{text}");
    }

    /// Versions and delete markers of exactly this key, newest first within each kind.
    async fn versions(&self, key: &str) -> Vec<String> {
        versions(&self.name, key).await
    }

    async fn remove(self) {
        expect(204, "admin", "DELETE", &format!("/{}", self.name), "").await;
    }
}

async fn versions(bucket: &str, key: &str) -> Vec<String> {
    let query = key.replace('/', "%2F");
    let (status, text) = request("admin", "GET", &format!("/{bucket}?prefix={query}&versions="), "").await;
    assert_eq!(status, 200, "{text}");
    let entries = text.split("<Key>").skip(1);
    let of_key = entries.filter(|entry| entry.starts_with(&format!("{key}<")));
    of_key
        .map(|entry| {
            let id = entry
                .split("<VersionId>")
                .nth(1)
                .expect("an entry has a version id");
            id.split('<').next().unwrap().to_owned()
        })
        .collect()
}

const ALL_PERMISSIONS: &str =
    r#""s3:GetObject","s3:GetObjectVersion","s3:DeleteObject","s3:DeleteObjectVersion""#;

#[tokio::test]
async fn deletes_all_versions_and_markers_of_exactly_the_key() {
    let (stores, bucket) = (s3(), env("S3_BUCKET"));
    let (key, other) = (stores.key("capture.pcapng"), stores.key("capture.pcapng.old"));
    for key in [&key, &other] {
        stores
            .runner
            .put_if_absent(key, Bytes::from_static(b"first"))
            .await
            .unwrap();
        for body in ["second", "third"] {
            expect(200, "admin", "PUT", &format!("/{bucket}/{key}"), body).await;
        }
        expect(204, "admin", "DELETE", &format!("/{bucket}/{key}"), "").await;
        expect(200, "admin", "PUT", &format!("/{bucket}/{key}"), "fourth").await;
        let found = versions(&bucket, key).await;
        assert_eq!(found.len(), 5, "{found:?}");
    }
    stores.operator.delete(&key).await.unwrap();
    assert_eq!(versions(&bucket, &key).await, [""; 0]);
    let absent = StoreError::NotFound { key: key.clone() };
    assert_eq!(stores.operator.head(&key).await, Err(absent));
    stores.operator.delete(&key).await.unwrap();
    assert_eq!(versions(&bucket, &key).await, [""; 0]);
    assert_eq!(versions(&bucket, &other).await.len(), 5);
    assert_eq!(content(&stores.operator, &other).await, b"fourth");
    // SeaweedFS 4.18 cannot create a key again whose delete marker was deleted last. Trawl never does that.
    if env("S3_SERVER") == "seaweedfs" {
        return;
    }
    stores
        .runner
        .put_if_absent(&key, Bytes::from_static(b"again"))
        .await
        .unwrap();
    assert_eq!(content(&stores.operator, &key).await, b"again");
}

#[tokio::test]
async fn deletes_versions_behind_a_delete_marker() {
    let (stores, bucket) = (s3(), env("S3_BUCKET"));
    let key = stores.key("capture.pcapng");
    stores
        .runner
        .put_if_absent(&key, Bytes::from_static(b"hidden"))
        .await
        .unwrap();
    expect(204, "operator", "DELETE", &format!("/{bucket}/{key}"), "").await;
    let absent = StoreError::NotFound { key: key.clone() };
    assert_eq!(stores.operator.head(&key).await, Err(absent));
    assert_eq!(versions(&bucket, &key).await.len(), 2);
    stores.operator.delete(&key).await.unwrap();
    assert_eq!(versions(&bucket, &key).await, [""; 0]);
}

#[tokio::test]
async fn deletes_more_versions_than_one_page_lists() {
    let bucket = Bucket::make(&[], ALL_PERMISSIONS).await;
    bucket.versioning("Enabled").await;
    let key = "captures/many/capture.pcapng";
    for n in 0..1003 {
        bucket.put(key, &n.to_string()).await;
    }
    bucket.operator.delete(key).await.unwrap();
    assert_eq!(bucket.versions(key).await, [""; 0]);
    bucket.remove().await;
}

#[tokio::test]
async fn deletes_without_versioning_and_with_suspended_versioning() {
    let bucket = Bucket::make(&[], ALL_PERMISSIONS).await;
    let key = "captures/a/capture.pcapng";
    bucket.put(key, "never versioned").await;
    assert_eq!(bucket.versions(key).await, ["null"]);
    bucket.operator.delete(key).await.unwrap();
    assert_eq!(bucket.versions(key).await, [""; 0]);
    bucket.operator.delete(key).await.unwrap();

    bucket.put(key, "before").await;
    bucket.versioning("Enabled").await;
    bucket.put(key, "while").await;
    bucket.versioning("Suspended").await;
    assert_eq!(bucket.versions(key).await.len(), 2);
    bucket.operator.delete(key).await.unwrap();
    let absent = StoreError::NotFound { key: key.into() };
    assert_eq!(bucket.operator.head(key).await, Err(absent));
    assert_eq!(bucket.versions(key).await, [""; 0]);
    bucket.remove().await;
}

#[tokio::test]
async fn names_a_version_under_legal_hold() {
    let bucket = Bucket::make(&[("x-amz-bucket-object-lock-enabled", "true")], ALL_PERMISSIONS).await;
    let key = "captures/a/capture.pcapng";
    bucket.put(key, "held").await;
    let held = bucket.versions(key).await;
    let hold = format!("/{}/{key}?legal-hold=&versionId={}", bucket.name, held[0]);
    let body = |status| {
        format!(
            "<LegalHold xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"><Status>{status}</Status></LegalHold>"
        )
    };
    expect(200, "admin", "PUT", &hold, &body("ON")).await;
    bucket.put(key, "free").await;
    match bucket.operator.delete(key).await {
        Err(StoreError::Remains {
            versions, problem, ..
        }) => {
            assert_eq!(versions, held);
            assert!(problem.contains("legal hold"), "{problem}");
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(bucket.versions(key).await, held);
    expect(200, "admin", "PUT", &hold, &body("OFF")).await;
    bucket.operator.delete(key).await.unwrap();
    assert_eq!(bucket.versions(key).await, [""; 0]);
    bucket.remove().await;
}

#[tokio::test]
async fn names_all_versions_without_permission_to_delete_them() {
    let bucket = Bucket::make(&[], r#""s3:GetObject","s3:DeleteObject""#).await;
    bucket.versioning("Enabled").await;
    let key = "captures/a/capture.pcapng";
    bucket.put(key, "one").await;
    bucket.put(key, "two").await;
    let mut kept = bucket.versions(key).await;
    match bucket.operator.delete(key).await {
        Err(StoreError::Remains {
            versions, problem, ..
        }) => {
            kept.reverse();
            assert_eq!(versions, kept);
            assert!(problem.contains("s3:DeleteObjectVersion"), "{problem}");
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(bucket.versions(key).await.len(), 2);
    for id in kept {
        let version = format!("/{}/{key}?versionId={id}", bucket.name);
        expect(204, "admin", "DELETE", &version, "").await;
    }
    bucket.remove().await;
}
