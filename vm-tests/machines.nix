# The machines of the tests. VLAN 1 is for management, with the sensor as 192.168.1.2 and the control plane as .1. VLAN 2 is the
# cable from the device to the sensor, and VLAN 3 that from the traffic node to the device.
rec {
  managed = number: configuration: {
    virtualisation.interfaces.lan0.vlan = 1;
    services.trawl.firstBoot.enable = true;
    environment.etc."trawl/trawl.json".text = builtins.toJSON (
      configuration
      // {
        management = {
          interface = "lan0";
          address = "192.168.1.${toString number}/24";
          gateway = "192.168.1.3";
        };
      }
    );
  };

  capturing = {
    virtualisation.interfaces.mirror0.vlan = 2;
    services.trawl.captured = {
      enable = true;
      mirrorInterfaces = [ "mirror0" ];
    };
  };

  node = {
    imports = [ capturing ];
    virtualisation = {
      cores = 4;
      diskSize = 16384;
      memorySize = 5120;
    };
    services.trawl.cluster.enable = true;
    systemd.tmpfiles.settings.rules."/var/lib/trawl/rules/local.rules".C.argument = "${
      ../dev/analyzers/local.rules
    }";
  };

  control = {
    imports = [
      node
      (managed 1 {
        name = "control";
        sshKeys = [ "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA" ];
      })
    ];
    services.k3s.extraFlags = [ "--token=test" ];
    # Other nodes cannot reach the address that an embedded control plane has otherwise.
    services.k3s.nodeIP = "192.168.1.1";
    services.trawl.cluster = {
      mode = "embedded";
      configuration.analyzers.suricata.upstream.directory.path = "/var/lib/trawl/rules";
    };
  };

  sensor.imports = [
    node
    (managed 2 {
      name = "sensor";
      server = "https://192.168.1.1:6443";
      token = "test";
    })
  ];

  # Runs the scenarios, and with them the stand-in switch.
  device = {
    virtualisation.interfaces = {
      lan0.vlan = 1;
      cable0.vlan = 2;
      source0.vlan = 3;
    };
    networking.firewall.enable = false;
    networking.interfaces.lan0.ipv4.addresses = [
      {
        address = "192.168.1.3";
        prefixLength = 24;
      }
    ];
    environment.variables.KUBECONFIG = "/tmp/shared/kubeconfig";
    services.trawl.testbed.enable = true;
  };

  startDeviceAndFlash =
    {
      image,
      system,
      virtualisation,
      ...
    }:
    ''
      import os
      import subprocess

      disk = os.path.abspath("sensor.qcow2")
      subprocess.run(["${virtualisation.qemu.package}/bin/qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", "${system.build.disk}/${image.baseName}.raw", disk, "32G"], check=True)
      # Every machine that starts later takes this disk.
      device.start()
      os.environ["NIX_DISK_IMAGE"] = disk
    '';

  startCluster = ''
    start_all()
    control.wait_for_unit("k3s.service")
    control.succeed("sed s/127.0.0.1/192.168.1.1/ /etc/rancher/k3s/k3s.yaml >/tmp/shared/kubeconfig")
    device.wait_for_unit("multi-user.target")
  '';
}
