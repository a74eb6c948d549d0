# What every machine has: an administrator, the softdog module (not loaded), and none of the packages' sample servers.
# These scripts run as root on each machine. The passwords and ADMIN_KEY are variables.
name=$(hostname)
number=${name#db}
address=192.0.2.1$number

useradd -m -s /bin/bash admin
install -d -o admin -m 700 ~admin/.ssh
echo "$ADMIN_KEY" > ~admin/.ssh/authorized_keys
echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin
runuser -u admin -- sudo true  # the first use leaves a marker in the home directory

install -D -m 644 /dev/stdin /usr/lib/modprobe.d/softdog.conf <<'END'
install softdog test -e /dev/watchdog || systemd-run -q -u softdog -p Type=forking -p DefaultDependencies=no python3 /opt/softdog.py
END

python3 -c pass  # compile the stand-in's sitecustomize.py, as dpkg does for the packages' files

systemctl stop etcd postgresql@15-main pgbouncer haproxy
rm -rf /var/lib/etcd/default
