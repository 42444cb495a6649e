# Your settings for `nix build .#sensor-image` and its siblings: see README.md here, and docs/reference/nixos-options.md.
{
  # system.image.version = "0.5.0-2";
  # services.trawl.update = {
  #   enable = true;
  #   url = "https://updates.example/trawl/";
  #   keyring = ./update-key.pgp;
  # };
}
