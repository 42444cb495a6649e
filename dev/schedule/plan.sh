# shellcheck shell=bash
# Reads dev/areas into the tables of dev/test. docs/contributing/testing.md describes the file of an area, and
# dev/tests/schedule.sh checks the tables.

# Seconds for the gate and the core together, and for a whole run of the tier 'ci'.
CORE_LIMIT=1200 RUN_LIMIT=1800

declare -A ABOUT=() TIERS=() BUDGET=() WHOLE_BUDGET=() NEEDS=() LIBRARIES=() INPUTS=()

# read_areas: also defines their functions.
read_areas() {
  local file area
  for file in "$DEV_DIR"/areas/*.sh; do
    local about='' tiers='' budget='' whole_budget='' needs='' packages='' libraries='' inputs=''
    # shellcheck disable=SC1090 # our own areas
    . "$file"
    area=${file##*/}; area=${area%.sh}
    ABOUT[$area]=$about TIERS[$area]=$tiers NEEDS[$area]=$needs LIBRARIES[$area]=$libraries INPUTS[$area]=$inputs
    [ -z "$budget" ] || BUDGET[$area]=$budget
    [ -z "$whole_budget" ] || WHOLE_BUDGET[$area]=$whole_budget
  done
}

# areas_of TIER...: one a line, in their order.
areas_of() {
  local tier area
  for tier; do
    for area in "${!TIERS[@]}"; do
      [[ ! ${TIERS[$area]} =~ $tier:([0-9]+) ]] || echo "${BASH_REMATCH[1]} $area"
    done | sort -n | cut -d ' ' -f 2
  done
}

read_areas
mapfile -t GATE < <(areas_of gate)
mapfile -t DEFAULT < <(areas_of default)
mapfile -t CORE < <(areas_of core)
mapfile -t SCHEDULED < <(areas_of due)
mapfile -t PARTS < <(areas_of part)
mapfile -t ALL < <(areas_of core due all | grep -vxFf <(printf '%s\n' "${PARTS[@]}"))
mapfile -t FULL < <(printf '%s\n' "${ALL[@]}"; areas_of full)
AREAS=("${GATE[@]}" "${FULL[@]}" "${PARTS[@]}")

# whole_budget AREA: prints the seconds that the area may take with its slow parts.
whole_budget() { echo "${WHOLE_BUDGET[$1]:-${BUDGET[$1]}}"; }
