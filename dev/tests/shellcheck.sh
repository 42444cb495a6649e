#!/usr/bin/env bash
# Checks every shell script of the repository, found by its first line or its suffix.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
mapfile -t scripts < <(grep -rlE '^(#!.*\b(ba)?sh$|# shellcheck shell=)' .ci deploy/debian dev images nixos-modules vm-tests)
[ ${#scripts[@]} -gt 5 ] || { echo "found only ${#scripts[@]} scripts" >&2; exit 1; }
shellcheck "${scripts[@]}"
