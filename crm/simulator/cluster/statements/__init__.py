"""Checks what Vigil says against what the simulated machines then do. Read `sequence` first.

Theory of operation. The checks begin when a run has settled and passed its audit, and they have their own dice. So they
do not change its earlier course. They ask the functions that the shell and the console use. The truth is what runs on
the machines. Nothing is repaired between two checks, so the later ones meet a degraded cluster.

    terminal   a client's connection to a simulated daemon
    truth      what really runs, and whether the cluster is at rest
    plans      the plan of a random command
    faults     the rehearsal of a random fault
    measured   forecasts that have to follow an agent's attribute, and the loss of the tie-breaker
    health     the verdict of health
    sequence   the order of the checks
"""
