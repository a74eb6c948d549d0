#!/bin/sh
# Run a command as on a machine without `make systems`: the programs of those packages cannot be found. Needs root.
# usage: without_systems.sh COMMAND...
# They are deleted from an overlay on /usr in a private mount namespace, so nothing changes for other processes.
set -eu

if [ "$(id -u)" != 0 ]; then
  echo "without_systems: hiding the installed programs requires root" >&2
  exit 2
fi

scratch=$(mktemp -d)
trap 'rm -r "$scratch"' EXIT
mkdir "$scratch/overlay"
for package in $(sh "$(dirname "$0")/systems.sh" --list); do
  dpkg-query --listfiles "$package" 2>/dev/null || true
done | sed -nE 's#^(/usr)?(/(.*/)?s?bin/[^/]+)$#/usr\2#p' >"$scratch/programs"

unshare --mount --propagation private sh -euc '
  scratch=$1
  shift
  mount -t tmpfs overlay-data "$scratch/overlay"
  mkdir "$scratch/overlay/upper" "$scratch/overlay/work"
  mount -t overlay -o "lowerdir=/usr,upperdir=$scratch/overlay/upper,workdir=$scratch/overlay/work" overlay /usr
  while read -r program; do
    # A directory that is a link out of /usr leads to the real file.
    case $(realpath -m "$(dirname "$program")") in
      /usr/*) rm -f "$program" ;;
    esac
  done <"$scratch/programs"
  exec "$@"
' without_systems "$scratch" "$@"
