"""Answers the watchdog ioctls for softdog.py. It is appended to sitecustomize.py on each machine."""

import fcntl
import os

GET_SUPPORT, SET_TIMEOUT = 0, 6
SOFTDOG_OPTIONS = 0x8180  # keepalive ping, magic close, set timeout

real_ioctl = fcntl.ioctl
timeout_s = 60


def ioctl(descriptor, request, *arguments):
    global timeout_s
    kind, number = request >> 8 & 255, request & 255
    if kind != ord("W"):
        return real_ioctl(descriptor, request, *arguments)
    if number == GET_SUPPORT:
        arguments[0].options = SOFTDOG_OPTIONS
    elif number == SET_TIMEOUT:
        timeout_s = arguments[0].value
        os.write(descriptor, bytes([128 + timeout_s]))
    else:
        arguments[0].value = timeout_s
    return 0


fcntl.ioctl = ioctl
