# shellcheck shell=bash
about="'dev/demo cluster', which 'dev' also runs: Suricata 8 on a noisy link, from an alert to a download"
tiers='core:30 part:10'
budget=200
needs='root go'
packages='@installation'
libraries='demo-tests'

area_smoke() { run_step smoke demo cluster; }
