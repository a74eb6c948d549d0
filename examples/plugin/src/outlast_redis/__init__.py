"""An Outlast plugin for Redis with Sentinel."""

from outlast.sdk import Plugin

PLUGIN = Plugin(
    systems={"redis": ".system:RedisSystem"},
    sections={"redis": ".settings:SECTION"},
    faults={"redis_oom": ".fault:OutOfMemory"},
    workloads={"redis-list": ".workload:ListWorkload"},
    clients={"redis-list/redis": ".workload:CLIENT"},
    checks={"loss_window": ".check:CHECK"},
    presets="presets/*.yaml",
    drills="drills/*/*.yaml",
    suites="suites/*.yaml",
)
