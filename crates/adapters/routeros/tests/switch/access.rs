//! Secrets, addresses, certificates, host keys and logins.

use std::net::Ipv6Addr;

use trawl_testbed::command::output;

use crate::support::*;

for_both_drivers!(
    each_missing_or_empty_key_is_named,
    all_malformed_keys_are_named_without_their_values,
    address_may_have_scheme_name_and_line_break,
    reaches_an_ipv6_address,
    closed_port_is_unreachable,
    port_of_the_other_protocol_is_unreachable,
    wrong_password_is_refused,
    missing_login_policy_is_named,
    rotated_keys_are_untrusted_until_the_secret_has_them
);

async fn each_missing_or_empty_key_is_named(mut bench: Bench) {
    for (key, value) in bench.secret.clone() {
        bench.secret.remove(&key);
        bench
            .fails_before_any_login(CredentialMissing, &format!(", {key} "))
            .await;
        bench.set(&key, "\n");
        bench
            .fails_before_any_login(CredentialMissing, &format!("{key} is empty"))
            .await;
        bench.set(&key, value);
    }
}

async fn all_malformed_keys_are_named_without_their_values(mut bench: Bench) {
    let garbage = format!("{0}\n{0}", bench.switch.device().keys.password);
    bench
        .secret
        .values_mut()
        .for_each(|value| value.clone_from(&garbage));
    for key in bench.secret.keys() {
        bench
            .fails_before_any_login(CredentialMissing, &format!(" {key} "))
            .await;
    }
}

async fn address_may_have_scheme_name_and_line_break(mut bench: Bench) {
    let scheme = if bench.provider == REST { "https" } else { "ssh" };
    bench.set(
        "address",
        format!(
            "{scheme}://{}/\n",
            bench.secret["address"].replace("127.0.0.1", "localhost")
        ),
    );
    bench.observe().await;
}

async fn reaches_an_ipv6_address(bench: Bench) {
    bench
        .with_options(Options {
            address: Ipv6Addr::LOCALHOST.into(),
            ..Options::new(Profile::Crs328, &[])
        })
        .await
        .observe()
        .await;
}

async fn closed_port_is_unreachable(mut bench: Bench) {
    bench.set("address", "127.0.0.1:1");
    bench.fails(DeviceUnreachable, "Connection refused").await;
}

async fn port_of_the_other_protocol_is_unreachable(mut bench: Bench) {
    bench.set(
        "address",
        if bench.provider == REST {
            bench.switch.ssh
        } else {
            bench.switch.rest
        }
        .to_string(),
    );
    bench
        .fails_before_any_login(DeviceUnreachable, "/ip/service")
        .await;
}

async fn wrong_password_is_refused(mut bench: Bench) {
    for quirks in [
        &[Quirk::NoUserKey][..],
        &[Quirk::NoUserKey, Quirk::EmptyUnauthorized],
    ] {
        bench = bench.with_quirks(quirks).await;
        bench.observe().await;
        bench.set("password", "wrong");
        bench.fails(DeviceRefused, "refused the login").await;
    }
}

async fn missing_login_policy_is_named(bench: Bench) {
    bench
        .with_quirks(&[Quirk::NoLoginPolicy])
        .await
        .fails(DeviceRefused, "policy")
        .await;
}

async fn rotated_keys_are_untrusted_until_the_secret_has_them(mut bench: Bench) {
    let other = Bench::new(bench.provider).await;
    std::mem::swap(&mut bench.switch.device().keys, &mut other.switch.device().keys);
    bench
        .fails_before_any_login(DeviceUntrusted, "if it was replaced on purpose")
        .await;
    let pin = if bench.provider == REST {
        "ca.crt"
    } else {
        "sshHostKey"
    };
    bench.set(pin, &other.secret[pin]);
    bench.fails(DeviceRefused, "refused the login").await;
    bench.secret = bench.switch.credential(bench.provider);
    bench.configure(&usual()).await;
}

#[tokio::test]
async fn no_common_ssh_algorithm_names_strong_crypto() {
    let bench = Bench::new(SSH).await.with_quirks(&[Quirk::WeakCrypto]).await;
    bench
        .fails_before_any_login(DeviceUnreachable, "/ip/ssh set strong-crypto=yes")
        .await;
}

#[tokio::test]
async fn bad_certificates_pass_only_with_insecure_skip_verify() {
    let mut bench = Bench::new(REST).await;
    for (quirk, words) in [
        (Quirk::NoSan, "no subject-alt-name"),
        (Quirk::Expired, "has expired"),
        (Quirk::SelfSigned, "separate CA"),
    ] {
        bench = bench.with_quirks(&[quirk]).await;
        bench.set("insecureSkipVerify", "false");
        bench.fails_before_any_login(DeviceUntrusted, words).await;
        bench.set("insecureSkipVerify", "yes");
        bench
            .fails_before_any_login(CredentialMissing, "insecureSkipVerify must be")
            .await;
        let ca = bench.secret.insert("ca.crt".into(), "no PEM".into());
        bench
            .fails(CredentialMissing, "PEM format; insecureSkipVerify must be")
            .await;
        bench.set("ca.crt", ca.unwrap_or_default());
        bench.set("insecureSkipVerify", "true");
        bench
            .fails_before_any_login(CredentialMissing, "exclude each other")
            .await;
        bench.secret.remove("ca.crt");
        bench.observe().await;
    }
}

#[tokio::test]
async fn service_without_certificate_is_unreachable() {
    let bench = Bench::new(REST).await.with_quirks(&[Quirk::NoCertificate]).await;
    bench
        .fails_before_any_login(DeviceUnreachable, "www-ssl has a certificate")
        .await;
}

#[tokio::test]
async fn exactly_one_host_key_is_pinned_and_always_verified() {
    let bench = Bench::new(SSH).await;
    let rsa = bench.secret["sshHostKey"].clone();
    let mut bench = bench
        .with_quirks(&[Quirk::Ed25519HostKey, Quirk::RsaUserKey])
        .await;
    let ed25519 = bench.secret["sshHostKey"].clone();
    bench.set("insecureSkipVerify", "true");
    bench.set("sshHostKey", &rsa);
    bench
        .fails_before_any_login(DeviceUntrusted, "of another type")
        .await;
    bench.set("sshHostKey", format!("{ed25519}\n{rsa}"));
    bench
        .fails_before_any_login(CredentialMissing, "sshHostKey must be exactly one")
        .await;
    bench.set(
        "sshHostKey",
        format!("# 192.0.2.2:22 SSH-2.0-ROSSSH\n192.0.2.2 {ed25519}\n"),
    );
    bench.observe().await;
}

#[tokio::test]
async fn encrypted_and_ecdsa_private_keys_are_named() {
    let mut bench = Bench::new(SSH).await;
    for (algorithm, passphrase) in [("ed25519", "a passphrase"), ("ecdsa", "")] {
        let path = bench.directory.path().join(algorithm).display().to_string();
        output(
            "ssh-keygen",
            &["-q", "-t", algorithm, "-N", passphrase, "-f", &path],
        )
        .expect("key");
        bench.set("sshPrivateKey", std::fs::read_to_string(path).expect("key"));
        bench
            .fails_before_any_login(
                CredentialMissing,
                "sshPrivateKey must be an unencrypted RSA or Ed25519",
            )
            .await;
    }
}
