"""Calls to the kernel: system calls, durable files, mounts, devices, DLM and DRBD. Read `durable` first."""
