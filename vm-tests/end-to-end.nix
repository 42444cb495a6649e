# A flashed sensor joins a cluster that stores in a bucket. A PortMirror brings it an alert, and an analyst gets the capture.
{ machines, pkgs, ... }:
let
  store = {
    s3 = {
      endpoint = "https://192.0.2.1:9443";
      bucket = "captures";
      region = "us-east-1";
    };
    accessKeyId = "test-key";
    secretAccessKey = "test-secret";
  };

  site =
    pkgs.runCommand "test-site"
      {
        configuration = builtins.toJSON (machines.controlConfiguration // { inherit store; });
        nativeBuildInputs = [
          pkgs.jq
          pkgs.openssl
        ];
      }
      ''
        mkdir $out
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 36500 -subj /CN=bucket \
          -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:192.0.2.1 -keyout $out/tls.key -out $out/tls.crt
        jq --rawfile ca $out/tls.crt '.store.s3.caPem = $ca' <<<"$configuration" >$out/trawl.json
      '';
in
{
  nodes = {
    inherit (machines) sensor;
    control = {
      imports = [ machines.control ];
      services.trawl.firstBoot.file = "${site}/trawl.json";
    };
    device = {
      imports = [ machines.device ];
      networking.firewall.allowedTCPPorts = [ 9443 ];
      systemd.services.trawl-test-bucket = {
        wantedBy = [ "multi-user.target" ];
        environment = {
          ROOT_ACCESS_KEY_ID = store.accessKeyId;
          ROOT_SECRET_ACCESS_KEY = store.secretAccessKey;
        };
        serviceConfig = {
          ExecStart = "${pkgs.versitygw}/bin/versitygw --port :9443 --cert ${site}/tls.crt --key ${site}/tls.key posix /var/lib/buckets";
          StateDirectory = "buckets/${store.s3.bucket}";
        };
      };
    };
    traffic = {
      virtualisation.interfaces.out0.vlan = 3;
      networking.useDHCP = false;
      services.trawl.testbed = {
        enable = true;
        trafficInterface = "out0";
      };
    };
  };
  script = _: ''
    traffic.start()
    start_cluster()
    token = control.wait_until_succeeds("k3s token create").strip()
    flash_and_start({"server": "https://192.0.2.2:6443", "token": token})
    copy_rules(sensor)
    wait_for_console("the kubelet runs")
    print(device.succeed("trawl-testbed scenario end-to-end --node sensor-1 --interface enp0s21 --cable cable0 --source source0 --address 192.0.2.1"))
    wait_for_console("appliance: zero-copy")
    check_firewall("192.0.2.5", allowed=10250, dropped=6443)
    check_network_policies()
    check_status()
  '';
}
