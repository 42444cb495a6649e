use super::*;

const JWT: &str = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJib3QifQ.c2lnbmF0dXJl-_x";

#[test]
fn secrets_do_not_survive() {
    for (text, secret) in [
        (format!("token {JWT} was refused"), "c2lnbmF0dXJl"),
        (format!("Authorization: Bearer {JWT}"), "eyJzdWIiOiJib3QifQ"),
        (
            "header \"authorization: bearer s3cr3topaque\" refused".into(),
            "s3cr3topaque",
        ),
        ("Bearer   s3cr3topaque".into(), "s3cr3topaque"),
        ("Basic dXNlcjpwdw== sent".into(), "dXNlcjpwdw"),
        ("authorization=Bearer s3cr3topaque".into(), "s3cr3topaque"),
        (
            "PUT https://s3/b/k?X-Amz-Date=1&X-Amz-Signature=abcdef0123&x=y".into(),
            "abcdef0123",
        ),
        ("https://s3/b?X-Amz-Security-Token=FwoGZX%2F&x=y".into(), "FwoGZX"),
        ("https://s3/b?X-Amz-Credential=AKIA123%2F2026".into(), "AKIA123"),
        ("https://blob/x?sv=1&sig=Zm9v%3D".into(), "Zm9v"),
        (
            "cannot reach https://admin:hunter2@10.0.0.1/rest".into(),
            "hunter2",
        ),
        ("cannot reach https://admin:p@ss@10.0.0.1/rest".into(), "p@ss"),
        ("two https://a:one1@h/ https://b:two2@h/".into(), "two2"),
        ("password=hunter2".into(), "hunter2"),
        ("password: hunter2".into(), "hunter2"),
        ("PASSWORD = hunter2".into(), "hunter2"),
        ("secret_access_key=abc/def+ghi=".into(), "def+ghi"),
        ("aws.secretAccessKey: 'abc/def'".into(), "abc/def"),
        ("{\"password\":\"hunter2\",\"user\":\"x\"}".into(), "hunter2"),
        ("{\\\"token\\\":\\\"hunter2\\\"}".into(), "hunter2"),
        ("password=\"two words\" user=x".into(), "words"),
        ("password=a,b;c)d".into(), "c)d"),
        ("password='unclosed and long".into(), "long"),
        ("access-key-id=AKIAEXAMPLE".into(), "AKIAEXAMPLE"),
        ("api_key:hunter2;next".into(), "hunter2"),
        (
            "key -----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNz\n-----END OPENSSH PRIVATE KEY----- end".into(),
            "b3BlbnNz",
        ),
        ("-----BEGIN RSA PRIVATE KEY----- MIIE cut off".into(), "MIIE"),
    ] {
        let clean = sanitize(&text);
        assert!(!clean.contains(secret), "{clean:?} still holds {secret:?}");
    }
}

#[test]
fn ordinary_text_survives() {
    for text in [
        "interface eth0: no such device",
        "spec.maxSize: must be a quantity of whole bytes from 1Mi to 1Gi",
        "connect to https://10.0.0.1:9000/bucket/captures/ns/uid/capture.pcapng failed: timed out",
        "GET https://s3/b/k?list-type=2&prefix=captures/",
        "user alice@example.test may not read secrets",
        "the token was refused",
        "basic checks passed, bearer",
        "host fe80::1 port 443",
        "-----BEGIN CERTIFICATE----- MIIB -----END CERTIFICATE-----",
        "sha256:0b8f2e99 differs",
        "",
        "  two  spaces  ",
    ] {
        assert_eq!(sanitize(text), text);
    }
}

#[test]
fn the_rest_of_a_line_with_a_secret_survives() {
    assert_eq!(
        sanitize("PUT https://s3/b/k?X-Amz-Date=1&X-Amz-Signature=abc&x=y failed: 403"),
        "PUT https://s3/b/k?X-Amz-Date=1&X-Amz-Signature=[redacted]&x=y failed: 403"
    );
    assert_eq!(
        sanitize("at https://u:p@dev/rest: refused"),
        "at https://[redacted]@dev/rest: refused"
    );
    assert_eq!(sanitize("Bearer abc is expired"), "Bearer [redacted] is expired");
    assert_eq!(
        sanitize("password: abc, user: bob"),
        "password: [redacted] user: bob"
    );
    assert_eq!(
        sanitize("{\"password\":\"abc\",\"user\":\"bob\"}"),
        "{\"password\":\"[redacted]\",\"user\":\"bob\"}"
    );
}

#[test]
fn control_and_reordering_characters_become_spaces() {
    assert_eq!(sanitize("a\r\nb\tc\u{1b}[31md\u{202e}e\u{0}"), "a  b c [31md e ");
}

#[test]
fn sanitizing_twice_changes_nothing() {
    for text in [
        format!("Authorization: Bearer {JWT}"),
        "password=hunter2 https://a:b@c/?sig=d".into(),
        "{\"password\":\"hunter2\"} Basic abc".into(),
    ] {
        let once = sanitize(&text);
        assert_eq!(sanitize(&once), once);
    }
}

#[test]
fn no_input_makes_it_panic() {
    for text in [
        "=",
        ":",
        "://",
        "@://@",
        "password=",
        "password:",
        "Bearer",
        "Bearer ",
        "é=ü:\"",
        "-----BEGIN ",
        "-----BEGIN PRIVATE KEY-----é",
        "token=é&",
        "\\\"token\\\"",
    ] {
        let _ = sanitize(text);
    }
}

#[test]
fn a_named_secret_is_hidden_in_every_notation() {
    let names = [
        "password",
        "Secret-Access-Key",
        "TOKEN",
        "x.apiKey",
        "aws_session_token",
        "signature",
        "sig",
        "pwd",
    ];
    for name in names {
        for operator in ["=", ":", ": ", " = ", " : "] {
            for quote in ["", "\"", "'", "`", "\\\""] {
                let text = format!("a {quote}{name}{quote}{operator}{quote}s3cr3t/+{quote} b");
                let clean = sanitize(&text);
                assert!(!clean.contains("s3cr3t"), "{text} became {clean}");
                assert!(
                    clean.starts_with("a ") && clean.ends_with(" b"),
                    "{text} became {clean}"
                );
                assert_eq!(sanitize(&clean), clean, "{text} became {clean}");
            }
        }
    }
}

#[test]
fn redacts_secrets_that_redaction_joins() {
    // Found by the fuzzer: the cuts of the first pass leave the marks of a private key standing side by side.
    let text = "-----BEGIN PRI`ATE KEY-credential\0\0\0\u{1}\0\u{2}\0: PRIVA--BEGIN PRI`ATE KEY-credential\0\0\0\u{1}\0\u{2}\0: PRIG-----BEGIN PRIVATE KEY KE---Y.---(-\ntoken = abc";
    let once = sanitize(text);
    assert_eq!(sanitize(&once), once);
}
