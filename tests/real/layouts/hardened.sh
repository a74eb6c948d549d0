# Added to plain.sh: strict synchronous mode, failsafe mode, a watchdog and a fencing script.
sed -i 's/^    synchronous_mode: true/&\n    synchronous_mode_strict: true\n    failsafe_mode: true/' /etc/patroni/config.yml
cat >> /etc/patroni/config.yml <<'END'
  pre_promote: /usr/local/bin/fence.sh
watchdog:
  mode: required
END
install /dev/stdin /usr/local/bin/fence.sh <<'END'
#!/bin/sh
logger -t fence about to promote
END

# This unit stands for modules-load.d and a udev rule, which do not work in a container.
cat > /etc/systemd/system/load-softdog.service <<'END'
[Unit]
Before=patroni.service

[Service]
Type=oneshot
ExecStart=/sbin/modprobe softdog
ExecStart=/bin/chown postgres /dev/watchdog

[Install]
WantedBy=multi-user.target
END
systemctl enable --quiet --now load-softdog
