# shellcheck shell=bash
# The image has the firmware of NICs, also behind links, and no other.

cd "$firmware/lib/firmware" || exit
cat rtl_nic/blob intel/ice/ice.pkg ql2500_fw.bin
[ -L intel/ice/ice.pkg ]
for path in amdgpu intel/iwlwifi; do
  [ ! -e $path ] || { echo "a sensor does not need $path"; exit 1; }
done
