//! Logs and EVE types without a type of their own.

use super::*;

fn read(logs: &[&str], sensitive: bool, mut format: Format, line: &str) -> Result<Value, Rejection> {
    let logs = Some(logs.iter().map(|&log| log.into()).collect());
    normalize_with(
        normalizer().retaining(Retained { logs, sensitive }),
        &mut format,
        line,
    )
}

#[test]
fn default_log_has_the_same_fields_in_json_and_tsv() {
    for directory in ["json-epoch", "tsv"] {
        let ssh = zeek(directory, "ssh").remove(0);
        let fields = json!({"version": 2, "auth_attempts": 0, "client": "SSH-2.0-test_1.0", "server": "SSH-2.0-OpenSSH_9.2p1 Debian-2"});
        assert_eq!(ssh["details"], json!({"log": {"name": "ssh", "fields": fields}}));
        assert!(ssh["flow"]["zeek_uid"].is_string());
    }
}

#[test]
fn only_retained_logs_are_parsed_and_typed_logs_keep_their_type() {
    assert_eq!(
        read(&[], false, Format::zeek("ssh"), "{"),
        Err(Rejection::Unsupported)
    );
    assert_eq!(
        read(&["ssh"], false, Format::zeek("ssh"), "{"),
        Err(Rejection::Syntax)
    );
    let dns = read(
        &["dns", "*"],
        false,
        Format::zeek("dns"),
        &zeek_line(r#""query":"a""#),
    );
    assert_eq!(dns.unwrap()["observation_type"], "dns");
}

#[test]
fn secrets_in_zeek_logs_pass_only_when_asked_for() {
    for (log, fields, expected) in [
        (
            "ftp",
            r#""command":"PASS","arg":"s3cr3t","password":"s3cr3t""#,
            json!({"command": "PASS"}),
        ),
        (
            "ftp",
            r#""arg":"ftp://u:s3cr3t@h/a""#,
            json!({"arg": "ftp://h/a"}),
        ),
        (
            "snmp",
            r#""version":"2c","community":"s3cr3t","added":"s3cr3t""#,
            json!({"version": "2c"}),
        ),
        (
            "redis",
            r#""cmd.name":"AUTH","cmd.value":"s3cr3t""#,
            json!({"cmd.name": "AUTH"}),
        ),
        (
            "intel",
            r#""seen.indicator":"h/a?s3cr3t","file_desc":"s3cr3t""#,
            json!({"seen.indicator": "h/a"}),
        ),
        (
            "own",
            r#""userPassword":"s3cr3t","post_body":"s3cr3t","a":"see http://h/?s3cr3t""#,
            json!({"a": "see http://h/"}),
        ),
    ] {
        let body = |sensitive| {
            read(&["*"], sensitive, Format::zeek(log), &zeek_line(fields)).unwrap()["details"]["log"].take()
        };
        assert_eq!(
            body(false),
            json!({"name": log, "fields": expected, "redacted": true})
        );
        assert_eq!(
            body(true)["fields"].to_string().matches("s3cr3t").count(),
            fields.matches("s3cr3t").count()
        );
    }
}

#[test]
fn secrets_in_eve_pass_only_when_asked_for() {
    let all = |sensitive| -> Value {
        lines("eve/protocols.json")
            .iter()
            .map(|line| read(&["*"], sensitive, Format::Eve, line).unwrap())
            .collect()
    };
    assert!(!all(false).to_string().contains("s3cr3t"));
    assert_eq!(all(false)[2]["details"]["log"]["fields"]["http"]["url"], "/a.txt");
    assert_eq!(
        all(false)[2]["flow"]["community_id"],
        all(false)[0]["flow"]["community_id"]
    );
    assert_eq!(
        all(true)[6]["details"]["log"]["fields"]["ftp"]["command_data"],
        "s3cr3t"
    );
}

#[test]
fn eve_repeats_no_secret_under_another_name() {
    let fields = |sensitive, name: &str, object: Value| {
        let line = json!({"timestamp": "2026-01-02T03:04:05Z", "event_type": name, name: object});
        read(&["*"], sensitive, Format::Eve, &line.to_string()).unwrap()["details"]["log"]["fields"][name]
            .clone()
    };
    let file = json!({"filename": "/a;sid=s3cr3t"});
    let dns = json!({
        "rrname": "a.example", "answers": [{"rrtype": "TXT", "rdata": "s3cr3t"}],
        "grouped": {"A": ["192.0.2.1"], "TXT": ["s3cr3t"], "NULL": ["s3cr3t"]},
    });
    assert_eq!(fields(true, "fileinfo", file.clone()), file);
    assert_eq!(fields(true, "dns", dns.clone()), dns);
    let mdns = json!({"answers": [{"rrname": "a.local", "txt": ["s3cr3t"]}]});
    assert_eq!(
        fields(false, "mdns", mdns),
        json!({"answers": [{"rrname": "a.local"}]})
    );
    assert_eq!(fields(false, "fileinfo", file), json!({"filename": "/a"}));
    assert_eq!(
        fields(false, "dns", dns),
        json!({"rrname": "a.example", "answers": [{"rrtype": "TXT"}], "grouped": {"A": ["192.0.2.1"]}})
    );
}

#[test]
fn large_record_is_bounded_and_marked() {
    let wide: Value = (0..500)
        .map(|n| (format!("f{n}"), json!("\"".repeat(100))))
        .collect();
    let deep = (0..50).fold(json!(1), |inner, _| json!({"a": [inner]}));
    for record in [
        wide,
        deep,
        json!({"a": vec![1; 33]}),
        json!({"a": "ä".repeat(9000)}),
    ] {
        let log =
            read(&["*"], true, Format::zeek("own"), &record.to_string()).unwrap()["details"]["log"].take();
        assert!(log["truncated"] == true && log.to_string().len() < 4300, "{log}");
    }
}

#[test]
fn token_in_a_subprotocol_of_websocket_is_removed() {
    let line = &lines("zeek/websocket/websocket.log")[0];
    let observation = read(&["*"], false, Format::zeek("websocket"), line).unwrap();
    assert!(!observation.to_string().contains("SECRET"));
    assert_eq!(
        observation["details"]["log"]["fields"],
        json!({"host": "www.example.com", "uri": "/ws", "user_agent": "curl/8.0"})
    );
}

#[test]
fn key_fields_whose_names_only_look_sensitive_pass() {
    for (name, object) in [
        ("tls", json!({"subject": "C=DE, CN=www.example.com"})),
        ("smb", json!({"command": "SMB2_COMMAND_CREATE"})),
        ("krb5", json!({"ticket_encryption": "rc4-hmac"})),
        ("modbus", json!({"request": {"function_code": "RdCoils"}})),
        ("tftp", json!({"packet": "read"})),
    ] {
        let line = json!({"timestamp": "2026-01-02T03:04:05Z", "event_type": name, name: object});
        let observation = read(&["*"], false, Format::Eve, &line.to_string()).unwrap();
        assert_eq!(observation["details"]["log"]["fields"][name], object);
    }
    let line = zeek_line(r#""fc_request":"READ","fc_reply":"RESPONSE""#);
    let dnp3 = read(&["*"], false, Format::zeek("dnp3"), &line).unwrap();
    assert_eq!(
        dnp3["details"]["log"]["fields"],
        json!({"fc_request": "READ", "fc_reply": "RESPONSE"})
    );
}

/// The typed details of a line of EVE, which itself must stay a `log` record.
fn typed(line: &str, sensitive: bool) -> Value {
    let mut record = read(&["*"], sensitive, Format::Eve, line).unwrap();
    assert_eq!(record["observation_type"], "log");
    record["source"]["kind"] = "Suricata".into();
    json!(
        serde_json::from_value::<Observation>(record)
            .unwrap()
            .typed_details()
    )
}

#[test]
fn logs_of_suricata_7_and_8_convert_without_their_secrets() {
    let name = "shop.example";
    let expected = json!([
        {"dns": {"query": name, "query_type": "A"}},
        {"dns": {"query": name, "query_type": "A", "response_code": "NOERROR", "answers": ["cdn.example", "10.77.0.20"]}},
        {"dns": {"query": name, "query_type": "TXT"}},
        {"dns": {"query": name, "query_type": "TXT", "response_code": "NOERROR"}},
        {"http": {"method": "GET", "host": name, "path": "/a.txt", "user_agent": "test", "status_code": 200, "response_bytes": 5}},
        {"file": {"file_id": "", "protocol": "HTTP", "name": "/a.txt", "seen_bytes": 5, "from_source": true}},
        {"tls": {"version": "TLSv12", "server_name": name, "certificate_fingerprints": ["5971824cbeedcb3e878a63bb06cd7a8faffe83eb"]}},
    ]);
    for (version, sensitive) in [(7, false), (7, true), (8, false), (8, true)] {
        let mut logs = lines(&format!("eve/suricata{version}-web.json"));
        logs.retain(|line| !line.contains(r#""event_type":"alert""#));
        let mut found = Value::from_iter(logs.iter().map(|line| typed(line, sensitive)));
        let ja4 = found[6]["tls"].as_object_mut().unwrap().remove("ja4");
        assert_eq!(ja4.is_some(), logs[6].contains(r#""ja4""#));
        assert_eq!(found, expected, "{version} {sensitive}");
    }
}

#[test]
fn converted_file_has_no_query_and_no_hash_of_a_part() {
    let mut record: Value = serde_json::from_str(&lines("eve/suricata7-web.json")[6]).unwrap();
    for (state, gaps, has_hash) in [
        ("CLOSED", false, true),
        ("CLOSED", true, false),
        ("TRUNCATED", false, false),
    ] {
        record["fileinfo"] =
            json!({"filename": "/a;s3cr3t?s3cr3t", "state": state, "gaps": gaps, "md5": "0f"});
        let file = typed(&record.to_string(), true)["file"].take();
        assert_eq!(
            (file["name"].as_str(), file["md5"].is_string()),
            (Some("/a"), has_hash)
        );
    }
}

#[test]
fn long_dns_response_keeps_its_addresses() {
    let mut record: Value = serde_json::from_str(&lines("eve/suricata8-web.json")[1]).unwrap();
    record["dns"]["answers"] = json!(vec![
        json!({"rrname": "a".repeat(120), "rrtype": "A", "ttl": 1});
        30
    ]);
    record["dns"]["grouped"] = json!({"A": vec!["192.0.2.1"; 30]});
    assert_eq!(
        typed(&record.to_string(), false)["dns"]["answers"],
        record["dns"]["grouped"]["A"]
    );
}
