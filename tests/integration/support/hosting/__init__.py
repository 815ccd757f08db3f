"""Labs with real libvirt, QEMU and podman. `python -m hosting`, in tests/integration, runs random faults in one."""
