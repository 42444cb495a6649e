//! A stand-in for a pod, because the API server proxies to no loopback address. Needs root.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU32, Ordering};

use k8s_openapi::api::core::v1::{Endpoints, Pod, Service};
use serde_json::{Value, json};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use trawl_testbed::gateway::Site;
use trawl_traffic::test_support::NetworkNamespace;

use crate::objects::{create, status};

/// A listener in a network namespace of its own, which forwards to a server on the loopback.
pub struct StandInPod {
    pub address: SocketAddr,
    forwarder: JoinHandle<()>,
    _namespace: NetworkNamespace,
}

impl StandInPod {
    /// `url` is `https://127.0.0.1:PORT`.
    pub fn forwarding_to(url: &str) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let server: SocketAddr = url.trim_start_matches("https://").parse().expect("address");
        // A /30 of 198.19.0.0/16, which is reserved for tests. The name of the link keeps others from taking it too.
        let (namespace, process) = (NetworkNamespace::new(), std::process::id());
        let add_link = |number: &u32| {
            let mut ip = std::process::Command::new("ip");
            ip.args([
                "link",
                "add",
                &format!("trawlpod{number}"),
                "type",
                "veth",
                "peer",
                "name",
                "eth0",
            ]);
            ip.args(["netns", namespace.name()])
                .status()
                .expect("ip")
                .success()
        };
        let mut numbers = (0..16).map(|_| (process + NEXT.fetch_add(1, Ordering::Relaxed)) % (1 << 14));
        let number = numbers.find(add_link).expect("a veth pair");
        let [host, pod] = [1, 2].map(|end| Ipv4Addr::from(0xc613_0000 + number * 4 + end));
        let script =
            format!("ip address add {host}/30 dev trawlpod{number} && ip link set trawlpod{number} up");
        trawl_testbed::command::output("sh", &["-c", &script]).expect("ip");
        namespace.shell(&format!("ip address add {pod}/30 dev eth0; ip link set eth0 up"));
        let listener = namespace.spawn(move || std::net::TcpListener::bind((pod, 0)));
        let listener = listener.join().expect("thread").expect("port");
        listener.set_nonblocking(true).expect("nonblocking");
        let listener = TcpListener::from_std(listener).expect("listener");
        Self {
            address: listener.local_addr().expect("address"),
            forwarder: tokio::spawn(async move {
                while let Ok((mut client, _)) = listener.accept().await {
                    tokio::spawn(async move {
                        copy_bidirectional(&mut client, &mut TcpStream::connect(server).await?).await
                    });
                }
            }),
            _namespace: namespace,
        }
    }

    /// Makes the server at `url` the one endpoint of the Service of `deploy/base`.
    pub async fn as_gateway(site: &Site, url: &str) -> Self {
        let stand_in = Self::forwarding_to(url);
        let service = include_str!("../../../../../deploy/base/gateway-service.yaml");
        let mut service: Value = serde_saphyr::from_str(service).expect("Service");
        // The controller makes no endpoint of a pod without a node.
        service["spec"]["selector"] = Value::Null;
        let pod = json!({
            "metadata": {"name": "gateway"},
            "spec": {"serviceAccountName": "gateway", "schedulerName": "none", "containers": [{"name": "c", "image": "i"}]},
        });
        create::<Pod>(site, pod).await;
        let ip = stand_in.address.ip();
        status::<Pod>(site, "gateway", json!({"podIP": ip, "podIPs": [{"ip": ip}]})).await;
        let target = json!({"kind": "Pod", "namespace": site.namespace, "name": "gateway"});
        let endpoints = json!({"metadata": service["metadata"], "subsets": [{
            "addresses": [{"ip": ip, "targetRef": target}],
            "ports": [{"name": service["spec"]["ports"][0]["name"], "port": stand_in.address.port()}],
        }]});
        create::<Service>(site, service).await;
        create::<Endpoints>(site, endpoints).await;
        stand_in
    }
}

impl Drop for StandInPod {
    fn drop(&mut self) {
        self.forwarder.abort();
    }
}
