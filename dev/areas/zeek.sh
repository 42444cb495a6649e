# shellcheck shell=bash
about="the Zeek in PATH on a feed: its records, several processes, cuts, scripts and a restart; not run without one"
tiers='full:15'
whole_budget=120
needs='root'
packages='@base @build @kernel @conversations umoci'
libraries='nextest installation analyzer-images'

use_zeek_of_chart() {
  local scripts
  unpack_chart_image zeek
  scripts=$IMAGE_ROOT/usr/local/zeek/share/zeek
  mkdir -p "$WORK/zeek-bin"
  write_launcher "$WORK/zeek-bin/zeek" "$IMAGE_ROOT" /usr/local/zeek/bin/zeek \
    "ZEEKPATH=.:$scripts:$scripts/policy:$scripts/site:$scripts/builtin-plugins"
  PATH=$WORK/zeek-bin:$PATH
}

area_zeek() {
  ! uses_chart_images || set_up "zeek: image" use_zeek_of_chart
  [ -n "$(type -P zeek)" ] || skip_area 'zeek is not in PATH'
  say "$(zeek --version)"
  set_up "zeek: programs" test_programs
  run_step zeek nextest_of 'test(/^zeek::/)' --profile hours --test analyzers
}
