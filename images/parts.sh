# shellcheck shell=bash
# The images of a release. The image NAME contains the program trawl-NAME.

# shellcheck disable=SC2034 # for the scripts that load this file
RELEASED_IMAGES=(captured operator gateway runner reporter sensor worker mirror)
