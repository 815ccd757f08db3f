"""Predict what each possible fault would do to the services. Read `run` first.

Theory of operation. A rehearsal starts from the cluster as it is now, without the nodes and devices that are gone.
A fault is entered into a copy of the CIB as the cluster would see it: a lost node, a failed
monitor, nodes that do not hear each other. Then the policy engine decides, and its transition is simulated. This is
repeated until nothing is left to do. The result is compared with the services that ran before. The arithmetic of the
daemons decides which nodes have quorum. This package does not talk to a cluster.

    faults            possible faults
    votes             nodes that continue after a fault
    assumed           assumptions for a file without a cluster
    fault_simulation  simulates a fault until the cluster is idle
    batch             simulates the failures of many resources in one forecast
    reasons           why services stay down
    present_faults    what is wrong before any fault
    outcome           effect on each service, and for how long
    run               simulates all faults, or all pairs, on all processors
    inputs            data for a rehearsal of the running cluster or of a file
    replay            repeats past decisions with the installed policy engine
"""
