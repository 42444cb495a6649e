# shellcheck shell=bash
about="a stand-in of the disk image in QEMU: the six NixOS tests, bad input, consoles, disks, power cuts and wrong clocks"
tiers='full:110'
whole_budget=8100
needs='root go'
# UEFI firmware, and what signs an image and copies files to it.
packages='@installation @nix @vm fdisk kmod mtools ovmf qemu-utils sbsigntool swtpm tinyproxy-bin'

area_appliance() { run_step appliance vm-tests/appliance; }
