# shellcheck shell=bash disable=SC2086 # lists that default.nix sets
# Our programs accept the command lines of the units and of the VM tests. They refuse a wrong one before they reach --help.

{
  for system in $systems; do sed -n 's|^Exec[A-Za-z]*=[^ ]*/bin/\(trawl\)|\1|p' "$system"/systemd/system/*.service; done
  grep -ho 'trawl-testbed scenario [^"]*' $vmTests
} | sed 's/%%/%/g' | sort -u >commands
[ "$(wc -l <commands)" -gt 10 ]
while read -r command; do
  echo "$command"
  $trawl/bin/$command --help >/dev/null
done <commands
