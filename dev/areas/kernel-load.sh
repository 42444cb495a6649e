# shellcheck shell=bash
about="a part of 'kernel' that 'ci' runs by itself: overload, disks and the self-test"
tiers='due:70 default:40 part:20'
budget=200
needs='root'
packages='@base @build @kernel suricata'
libraries='nextest'
inputs='test:trawl-captured/kernel @included deploy/systemd deploy/captured-seccomp.json'

# With SHORT set, the area 'kernel' leaves these tests out.
KERNEL_LOAD='package(trawl-captured) & test(/^(balance|cpu|direct_io|disk_history|modes|selftest)::/)'

area_kernel_load() { run_step kernel-load nextest_of "$KERNEL_LOAD" --profile kernel --test kernel; }
