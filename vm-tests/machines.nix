# The machines of the tests. VLAN 1 is for management, with the device as 192.0.2.1, the control plane as .2 and the sensor
# as .5. VLAN 2 is the mirror cable, and VLAN 3 leads from the traffic node to the device.
self: rec {
  # Boots the disk image that users flash.
  sensor =
    { lib, ... }:
    {
      imports = [ self.nixosModules.sensor ];
      virtualisation = {
        cores = 4;
        directBoot.enable = false;
        fileSystems = lib.mkForce { };
        # A low slot would clash with the alternative name of the NIC that the test framework adds.
        interfaces.enp0s20.vlan = 1;
        interfaces.enp0s21.vlan = 2;
        memorySize = 6144;
        mountHostNixStore = false;
        # Zero-copy needs the DMA interface of the kernel, which virtio uses only behind an IOMMU.
        qemu.options = [
          "-global virtio-net-pci.disable-legacy=on"
          "-global virtio-net-device.iommu_platform=on"
        ];
        useEFIBoot = true;
      };
    };

  controlConfiguration = {
    name = "control";
    management = {
      interface = "lan0";
      address = "192.0.2.2/24";
      gateway = "192.0.2.1";
    };
    rules.source = "file";
    sshKeys = [ "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA" ];
  };

  # An ordinary NixOS with our modules. It stands for the k3s cluster of a site, with Trawl installed.
  control =
    { lib, pkgs, ... }:
    {
      imports = [ self.nixosModules.cluster ];
      virtualisation = {
        cores = 4;
        diskSize = 16384;
        interfaces.lan0.vlan = 1;
        memorySize = 5120;
      };
      services.trawl.cluster.mode = "embedded";
      services.trawl.firstBoot.file = lib.mkDefault "${pkgs.writeText "trawl.json" (
        builtins.toJSON controlConfiguration
      )}";
      # Other nodes cannot reach the address that an embedded control plane has otherwise.
      services.k3s.nodeIP = "192.0.2.2";
      networking.firewall.allowedUDPPorts = [ 8472 ];
    };

  # The owner's laptop. It also runs the scenarios, and with them the simulated switch.
  device = {
    virtualisation.interfaces = {
      cable0.vlan = 2;
      lan0.vlan = 1;
      source0.vlan = 3;
    };
    networking = {
      firewall.allowedTCPPorts = [
        22
        443
      ];
      useDHCP = false;
      useNetworkd = true;
    };
    systemd.network.networks."10-lan" = {
      matchConfig.Name = "lan0";
      networkConfig.Address = "192.0.2.1/24";
    };
    services.trawl.testbed.enable = true;
  };
}
