# shellcheck shell=bash
about="oversized, truncated, slow and lying peers"
tiers='due:60 default:10'
budget=90
# Where the analyzers' content comes from, and what it passes on its way.
packages='@base @build @kernel bsdutils docker-registry minisign openssh-client openssh-server suricata suricata-update tinyproxy-bin
  umoci'
libraries='nextest'
inputs='test:hostile @included dev/analyzers'

area_hostile() { run_step hostile nextest --profile servers --test hostile; }
