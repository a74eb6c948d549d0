title: Power loss, full disks and slow disks (requires root)
