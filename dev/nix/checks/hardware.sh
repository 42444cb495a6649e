# shellcheck shell=bash
# The image boots on ordinary hardware, and shows there why it does not.

last_console=$(grep -o 'console=[^ ]*' <<<"$kernelParams" | tail -n 1)
[ "$last_console" = console=tty0 ] || { echo "the screen is not the main console, but $last_console"; exit 1; }
[ "$amd$intel" = 11 ] || { echo 'the image lacks the microcode of AMD or Intel'; exit 1; }
# Each firmware with the driver that asks for it.
for pair in advansys:advansys ct2fw-3.2.5.1.bin:bfa isci:isci ql2500_fw.bin:qla2xxx qlogic:qla1280; do
  ls "$firmware/lib/firmware/${pair%:*}"
  [[ " $modules " == *" ${pair#*:} "* ]] || { echo "the initrd has no driver for ${pair%:*}"; exit 1; }
done
