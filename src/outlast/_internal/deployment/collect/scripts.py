"""The shell scripts that copy a host's files. They only read."""

from __future__ import annotations

from typing import Final

_FUNCTIONS: Final = r"""
copy() {
  if [ ! -e "$1" ]; then case $(ls -d "$1" 2>&1) in *'Permission denied') record denied "$1";; esac
  elif [ ! -f "$1" ]; then :
  elif [ ! -r "$1" ]; then record denied "$1"
  elif [ -n "$(find -H "$1" -size +2048)" ]; then record omitted "$1"; echo 'it is larger than 1 MiB'
  elif od -An -tx1 -N512 "$1" | grep -q ' 00'; then record omitted "$1"; echo 'it is not text'
  elif grep -q 'BEGIN.*PRIVATE KEY' "$1"; then record omitted "$1"; echo 'it holds a private key'
  else
    [ -x "$1" ] && record executable "$1"
    [ -e "${1%/*}/PG_VERSION" ] && record data "$1"
    record file "$1"; cat "$1"
  fi
}
list() {
  for top; do
    if [ -d "$top" ] && [ ! -r "$top" ]; then record denied "$top"; fi
    find -L "$top" -type f | while IFS= read -r path; do record path "$path"; done
  done
}
"""
SURVEY: Final = (
    _FUNCTIONS
    + r"""
record fact hosts; cat /etc/hosts
record fact homes; grep -E '^(root|postgres|pgpool|pgbouncer|repmgr|patroni):' /etc/passwd | cut -d: -f6
record fact commands; ls -d /usr/local/bin/* /usr/local/sbin/*
ps -A -o args= | grep -q '^postgres: .*wal *writer' && record fact primary
ps -A -o args= | grep -q '^postgres: .*wal *sender' && record fact sender
record fact selinux; cat /sys/fs/selinux/enforce
[ -e /dev/watchdog ] && record fact watchdog
list /etc/patroni* /etc/etcd* /etc/consul* /etc/zookeeper/conf /etc/postgresql /etc/repmgr* /etc/pgpool* /etc/confd \
  /etc/pgbouncer /etc/haproxy /etc/keepalived /etc/vip-manager* /etc/pgbackrest* /etc/sysctl.d /etc/sysctl.conf \
  /etc/default/vip-manager* /etc/default/etcd /etc/default/repmgrd /etc/first-boot.sh /var/lib/zookeeper/myid
for home in $(grep '^postgres:' /etc/passwd | cut -d: -f6); do list "$home/.config/pg_autoctl"; done
if command -v unattended-upgrade >/dev/null && systemctl is-enabled apt-daily-upgrade.timer >/dev/null; then
  for path in /etc/apt/apt.conf.d/* /etc/needrestart/*.conf /etc/needrestart/conf.d/*.conf; do
    # Other files of APT can hold a proxy's password.
    grep -qiE 'Periodic::|apt-pinvoke|nrconf' "$path" && ! grep -qE '://[^/]*@' "$path" &&
      record upgrades "$path"
  done
fi
for top in /etc /usr/local/lib /usr/lib; do
  for path in "$top"/systemd/system/*.service.d/*.conf; do record drop-in "$path"; done
done
"""
)
READ: Final = _FUNCTIONS + 'for path; do copy "$path"; done'
# Copies the scripts at the given paths. Commands that come with the Linux distribution are skipped,
# because a lab already has them.
READ_SCRIPTS: Final = (
    _FUNCTIONS
    + r"""
is_packaged() {
  if command -v dpkg-query >/dev/null; then dpkg-query -S "$(realpath "$1")" || dpkg-query -S "${1#/usr}" ||
    dpkg-query -S "/usr${1#/usr}"
  elif command -v rpm >/dev/null; then rpm -qf "$1"; fi >/dev/null
}
for path; do
  [ -f "$path" ] && [ -s "$path" ] || continue
  if [ "$(dd if="$path" bs=2 count=1)" = '#!' ]; then
    case $path in /bin/*|/sbin/*|/usr/bin/*|/usr/sbin/*) is_packaged "$path" && continue;; esac
    copy "$path"
  else case $path in
    /usr/local/*|/usr/libexec/*) copy "$path";;
    /bin/*|/sbin/*|/lib*|/usr/*) ;;
    *) if [ -x "$path" ]; then copy "$path"
       else record omitted "$path"; echo 'it is neither a script nor a known kind of configuration'; fi;;
  esac; fi
done
"""
)
LIST: Final = _FUNCTIONS + 'list "$@"'
DIRECTORIES: Final = r"""
for path; do
  if [ -d "$path" ]; then record present "$path"
  else case $(ls -d "$path" 2>&1) in *'No such file'*) record absent "$path";; esac; fi
done
while read -r source target kind _; do
  case $kind in nfs|nfs4|cifs|smb3|ceph|lustre|fuse.glusterfs|fuse.sshfs)
    record mount "$target"; printf %s "${source##*@}";;
  esac
done < /proc/mounts
"""
ACCOUNTS: Final = """for name in $(cut -d: -f1 /etc/passwd); do record account "$name"; done"""
PASSWD_LINES: Final = r"""
for user; do
  record account "$user"
  { getent passwd "$user" || grep "^$user:" /etc/passwd; } | sed -E 's/:[^:]*(:[^:]*:[^:]*:)[^:]*/:x\1/;q'
done
"""
# Prints the digit of each path's mode that applies to a user, who is the first argument. It skips paths with an ACL.
RIGHTS: Final = r"""
user=$1; shift
id -u "$user" >/dev/null || set --
groups=" $(id -Gn "$user") "
for path; do
  case $(ls -dlL "$path") in ''|??????????+*) continue;; esac
  set -- $(stat -Lc '%U %G 0%a' "$path")
  case $groups in *" $2 "*) bits=$(($3 >> 3 & 7));; *) bits=$(($3 & 7));; esac
  [ "$1" != "$user" ] || bits=$(($3 >> 6 & 7))
  if [ -d "$path" ]; then record directory "$path"; else record file "$path"; fi
  printf %s "$bits"
done
"""
RESOLVE: Final = (
    'record fact hosts; for name; do echo "$(getent ahostsv4 "$name" | sed "s/ .*//;q") $name" & done; wait'
)
VERSIONS: Final = r"""
for program; do
  case $program in *haproxy) flag=-v;; *pgbackrest) flag=version;; *) flag=--version;; esac
  command -v "$program" >/dev/null && { record version "${program##*/}"; timeout 20 "$program" $flag 2>&1 | sed q; }
done
"""
LIVE: Final = r"""
record fact live; cat "$1/patroni.dynamic.json" || PATH="$PATH:$3" timeout 20 patronictl -c "$2" show-config
"""
# Lists the jobs of cron and systemd, and why the host ignores some. The arguments are the users whose crontabs count.
SCHEDULED_JOBS: Final = r"""
[ -e /etc/debian_version ] && record debian yes
case $(systemctl is-active cron.service crond.service | tr '\n' ' ') in
  ''|'active '*|*' active ') stopped=;;
  *) stopped='cron is not running';;
esac
job() {  # The arguments are the kind, the path, a reason, and the test of find for which that reason holds.
  [ -f "$2" ] && record "$1" "$2" || return
  path=$2 reason=$3; shift 3
  [ -n "$(find -L "$path" \( "$@" \))" ] || reason=$stopped
  [ -z "$reason" ] || { record ignored "$path"; printf %s "$reason"; }
}
for path in /etc/crontab /etc/cron.d/*; do
  if [ -e /etc/debian_version ] || [ -n "$(find -L "$path" ! -user 0 -o -perm /022 2>/dev/null)" ]; then
    job crontab "$path" 'cron ignores the file, which someone other than root can write' ! -user 0 -o -perm /022
  else
    job crontab "$path" 'cron ignores the file, whose mode is not 0644 or 0600' -perm /7133 -o ! -perm -400
  fi
done
for path in /etc/cron.hourly/* /etc/cron.daily/* /etc/cron.weekly/* /etc/cron.monthly/*; do
  job periodic "$path" 'run-parts skips the file, which is not executable' ! -perm /111
done
for top in /etc/cron.d /etc/cron.hourly /etc/cron.daily /etc/cron.weekly /etc/cron.monthly; do
  [ -d "$top" ] && [ ! -r "$top" ] && record denied "$top"
done
for user; do
  record crontab "/var/spool/cron/crontabs/$user"; record crontab "/var/spool/cron/$user"  # to notice a denial
  job crontab "/var/spool/cron/crontabs/$user" 'cron ignores the file, whose mode is not 0600 or whose owner is wrong' \
    ! -perm 600 -o ! -user 0 ! -user "$user"
  job crontab "/var/spool/cron/$user" 'cron ignores the file for its owner or its mode' \
    -perm /7133 -o ! -perm -400 -o ! -user 0 ! -user "$user" -o -links +1
done
for link in /etc/systemd/system/*.wants/*.timer; do
  [ -L "$link" ] && name=$(basename "$link" .timer) && record timer "$name" || continue
  case $(systemctl is-active "$name.timer") in inactive|failed) record idle "$name";; esac
done
for path in /etc/systemd/system/*.timer.d/*.conf /usr/lib/systemd/system/*.timer.d/*.conf; do
  [ -f "$path" ] && record timer-drop-in "$path"
done
"""
# Lists the files that are still as a package of Debian's or Ubuntu's base system shipped them.
BASE_SYSTEM_FILES: Final = r"""
for path; do
  package=$(dpkg-query -S "$path") && sum=$(md5sum < "$path") || continue
  package=${package%%: *} sum=${sum%% *}
  case $(dpkg-query -W -f '${Priority}' "$package") in required|important) ;; *) continue;; esac
  { dpkg-query -W -f '${Conffiles}\n' "$package"; dpkg-query --control-show "$package" md5sums; } |
    grep -qxF -e " $path $sum" -e "$sum  ${path#/}" && record path "$path"
done
"""
UNKNOWN_USERS: Final = 'for user; do id -u -- "$user" >/dev/null || record unknown "$user"; done'
EXISTING: Final = 'for path; do [ -f "$path" ] && record path "$path"; done'
NOT_EMPTY: Final = 'for path; do [ -s "$path" ] && record path "$path"; done'
