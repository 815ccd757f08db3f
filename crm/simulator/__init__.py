"""Runs the daemons' own code in a deterministic world: with a virtual clock, network and disks, and with faults.

Read `world` first.

One seed determines a whole run: `python -m crm.simulator --scope membership --seeds 1-300`.

The scope `membership` tests messaging: `world` has the nodes, `network` the links, `course` the phases of a run, and
`checkers` the rules that must hold. `cluster/` has the scopes `cluster` and `edits`. They test whole clusters with
resources and fencing.
"""
