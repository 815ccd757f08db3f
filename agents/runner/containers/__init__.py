"""The containers that a systemd unit runs with Docker or podman. Read `units` first.

They are children of the engine, and not of the unit. So the state of the unit says nothing about them: they can die
while it is active, and run while it is inactive. An engine also starts them at boot, if they have a restart policy.

    container_names  reads from a unit's commands which containers are its own, with `dependencies` and `env_files`
    engine           asks the engine of this machine about them, and stops them
    units            completes the probe, the start and the stop of such a unit
    boot_guard       covers a power cut during that start
    duties           tells what a protected project of Compose asks of each service
    excuses          notes the trouble of such a project

`agents.runner.repair` watches them. Only root's containers in the local engine are known.
"""
