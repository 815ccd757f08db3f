"""Whole clusters in virtual time: `crm.daemon.node.assembly.Node` and everything below it, on simulated machines.

Only the machine is simulated: its clock, power, network, the socket to messaging, agents and fence devices. Everything
else is the daemon's own code: messaging's `Node` and client, and crm's `Node` with replica, controller, transition
engine, executor, attributes and fencer. The policy engine runs in the same process.

Run it as `python -m crm.simulator --scope cluster --seeds 1-200`. Read `course` first, which has the phases of a run.
`storm` has the faults, and `watch` the rules that must hold.
"""
