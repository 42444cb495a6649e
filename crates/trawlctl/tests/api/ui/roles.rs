//! The roles of `deploy/rbac` on every page, and the refusals that they meet.

use std::collections::BTreeSet;

use k8s_openapi::api::rbac::v1::Role;
use trawl_testbed::command;

use super::*;

/// Each role, and the roles that its pages ask for.
const ROLES: [(&str, &[&str]); 7] = [
    (
        "viewer",
        &["port-mirror-viewer", "trawl-analyst", "trawl-user-operator"],
    ),
    ("analyst", &["port-mirror-viewer", "trawl-user-operator"]),
    ("operator", &["port-mirror-viewer"]),
    ("admin", &["port-mirror-viewer"]),
    (
        "legal-hold",
        &["port-mirror-viewer", "trawl-analyst", "trawl-viewer"],
    ),
    (
        "port-mirror/viewer",
        &[
            "trawl-analyst",
            "trawl-download-tickets",
            "trawl-user-operator",
            "trawl-viewer",
        ],
    ),
    (
        "port-mirror/admin",
        &[
            "trawl-analyst",
            "trawl-download-tickets",
            "trawl-user-operator",
            "trawl-viewer",
        ],
    ),
];

/// The pages that show objects. Those that search need a gateway, and follow in [`SEARCHES`].
const PAGES: [&str; 9] = [
    "",
    "tap?name=north-south",
    "mirror?name=uplink",
    "captures",
    "capture?name=x",
    "policies",
    "mutes",
    "mute?tap=north-south&rule=7",
    "dry-run",
];
const SEARCHES: [&str; 5] = [
    "alerts",
    "records",
    "host?address=192.0.2.1",
    "record?id=abababababababababababababababab",
    "missed?tap=north-south",
];

/// Binds the role in this file of `deploy/rbac` to a new account. Returns the account.
async fn account_with(site: &Site, file: &str) -> Result<String> {
    let path = format!("{}/../../deploy/rbac/{file}.yaml", env!("CARGO_MANIFEST_DIR"));
    let role: Role = serde_saphyr::from_str(&std::fs::read_to_string(path)?)?;
    let name = role.metadata.name.clone().unwrap_or_default();
    let binding = serde_json::from_value(json!({"metadata": {"name": name},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": site.namespace}]}))?;
    let options = Default::default();
    Api::<Role>::namespaced(site.admin.clone(), &site.namespace)
        .create(&options, &role)
        .await?;
    Api::<RoleBinding>::namespaced(site.admin.clone(), &site.namespace)
        .create(&options, &binding)
        .await?;
    site.stranger(&name).await;
    Ok(name)
}

async fn site_with_objects() -> Site {
    let (site, mut tap) = (Site::new(Run::Library).await, tap());
    tap["spec"]["analyzers"]["suricata"]["mutes"] = json!([{"ruleID": 7, "reason": "scanner"}]);
    create::<NetworkTap>(&site, tap).await;
    create::<CapturePolicy>(&site, policy()).await;
    create::<PortMirror>(&site, mirror()).await;
    site.ready("x", &pcapng(10)).await;
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_visits_each_page() -> Result<()> {
    let site = site_with_objects().await;
    for (file, wanted) in ROLES {
        let account = account_with(&site, file).await?;
        let ui = start(&site, &site.kubeconfig_of(&account).await, &[]).await?;
        ui.live("").await?.until(&[], &["Loading", "loading"]).await?;
        let (mut asked, mut all) = (BTreeSet::new(), String::new());
        for page in PAGES {
            let text = ui.page(page).await?;
            let roles = text
                .split("for the role ")
                .skip(1)
                .filter_map(|rest| rest.split(',').next());
            let roles = Vec::from_iter(roles.map(String::from));
            assert!(
                text.contains("<h1>")
                    && (!text.contains("is forbidden") || text.contains("trawl-download-tickets")),
                "{file} on {page}: {text}"
            );
            assert!(
                roles.len() >= text.matches("You may not").count(),
                "{file} on {page}: {text}"
            );
            asked.extend(roles);
            all += &text;
        }
        assert_eq!(Vec::from_iter(&asked), wanted, "{file}");
        let may_download = ["analyst", "operator", "admin"].contains(&file);
        assert_eq!(
            all.contains(">Unmute<"),
            ["operator", "admin"].contains(&file),
            "{file}"
        );
        assert_eq!(all.contains(">Download pcapng<"), may_download, "{file}");
        assert_eq!(all.contains(">1 active mute<"), file != "legal-hold", "{file}");

        if !may_download {
            let refused = ui
                .request(Method::POST, "unmute?tap=north-south&rule=7")
                .send()
                .await?;
            let role = if file == "legal-hold" {
                "trawl-viewer"
            } else {
                "trawl-user-operator"
            };
            assert!(
                refused.text().await?.contains(&format!("the role {role}")),
                "{file}"
            );
        }
        ui.live("health")
            .await?
            .until(
                &["--role=trawl-admin"][..usize::from(file != "admin")],
                &["are running"],
            )
            .await?;
    }
    site.end().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_searches_name_the_analyst_role() -> Result<()> {
    let site = site_with_objects().await;
    let account = account_with(&site, "viewer").await?;
    let (exec, _) = token_file(&site, &account).await;
    let (gateway, ca) = (site.gateway.url(), site.certificates.ca.display().to_string());
    let flags = ["--gateway", &gateway, "--gateway-ca", &ca, "--token-exec", &exec];
    let ui = start(&site, &site.kubeconfig_of(&account).await, &flags).await?;
    for page in SEARCHES {
        let text = ui.page(page).await?;
        assert!(text.contains("trawl-analyst"), "{page}: {text}");
    }
    site.end().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_commands_name_their_role() -> Result<()> {
    let site = site_with_objects().await;
    let viewer = site.kubeconfig_of(&account_with(&site, "viewer").await?).await;
    let analyst = site.kubeconfig_of(&account_with(&site, "analyst").await?).await;
    site.stranger("eve").await;
    let stranger = site.kubeconfig_of("eve").await;
    for (kubeconfig, words, role) in [
        (&stranger, "tap list", "trawl-viewer"),
        (&stranger, "capture download x -o x.pcapng", "trawl-analyst"),
        (&viewer, "capture list", "trawl-analyst"),
        (&viewer, "capture watch x", "trawl-analyst"),
        (
            &viewer,
            "capture create --tap north-south --node n1",
            "trawl-analyst",
        ),
        (&viewer, "mirror list", "port-mirror-viewer"),
        (&analyst, "policy arm on-alert", "trawl-user-operator"),
        (&analyst, "tap unmute north-south 7", "trawl-user-operator"),
        (&analyst, "capture legal-hold x --lift", "trawl-legal-hold"),
        (&analyst, "capture delete x --yes", "trawl-admin"),
    ] {
        let mut command = trawlctl();
        command.env("KUBECONFIG", kubeconfig).current_dir(site.dir.path());
        command.args(["-n", &site.namespace]).args(words.split(' '));
        let done = command::run(command).await;
        assert!(
            done.code == 1
                && done.err.contains(&format!("role {role}"))
                && !done.err.contains("no public key"),
            "{words}: {done:?}"
        );
    }
    site.end().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_can_be_reloaded_and_bad_addresses_get_a_page() -> Result<()> {
    let site = site_with_objects().await;
    let ui = start(&site, &kubeconfig_path(), &[]).await?;
    let events = include_str!("../../data/logs/eve.json");
    let body = format!("--b\r\nContent-Disposition: form-data; name=\"events\"\r\n\r\n{events}\r\n--b--\r\n");
    let upload = ui
        .request(Method::POST, "dry-run")
        .header("content-type", "multipart/form-data; boundary=b");
    let response = upload.body(body).send().await?;
    let result = response.headers()["location"].to_str()?;
    for _ in 0..2 {
        assert!(ui.page(result).await?.contains("Would be captured"));
    }
    for (page, status, words) in [
        ("dry-run", 404, "Try another file"),
        ("unmute?tap=north-south&rule=7", 405, "belongs to a button"),
        ("missed?before=<b>", 400, "is not valid: before"),
    ] {
        let response = ui.request(Method::GET, page).send().await?;
        assert_eq!(response.status(), status, "{page}");
        let text = response.text().await?;
        assert!(
            text.contains("<h1>") && text.contains(words) && !text.contains("<b>"),
            "{text}"
        );
    }
    site.end().await;
    Ok(())
}
