name: Nix for images
description: Installs Nix on an Ubuntu runner, so that it can build disk images and boot them.

runs:
  using: composite
  steps:
    # The runner's own disk has no room for two disk images.
    - run: sudo mount --mkdir --bind "$(sudo mktemp -d /mnt/nix.XXXXXX)" /nix && sudo chmod 0755 /nix
      shell: bash
    # nixpkgs runs systemd-repart in a user namespace, which Ubuntu's AppArmor forbids.
    - run: sudo sysctl --ignore --write kernel.apparmor_restrict_unprivileged_userns=0
      shell: bash
    - uses: cachix/install-nix-action@v31
