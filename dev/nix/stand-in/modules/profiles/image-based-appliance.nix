{ config, lib, ... }:
{
  networking.useNetworkd = lib.mkDefault true;
  assertions = [
    {
      assertion = config.users.allowNoPasswordLogin == true;
      message = "users are immutable, and root has neither a password nor an SSH key";
    }
  ];
}
