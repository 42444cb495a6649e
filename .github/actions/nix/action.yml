name: Nix for images
description: Installs Nix on an Ubuntu runner, so that it can build disk images and boot them.

runs:
  using: composite
  steps:
    # Makes room for the disk images.
    - run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      shell: bash
    # nixpkgs runs systemd-repart in a user namespace, which Ubuntu's AppArmor forbids.
    - run: sudo sysctl --ignore --write kernel.apparmor_restrict_unprivileged_userns=0
      shell: bash
    - uses: cachix/install-nix-action@v31
