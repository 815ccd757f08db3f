"""The work of `crm protect` on one machine. The daemon runs each step as a process. Read `facts` first.

    inspect   changes nothing, and returns the facts about some units and an address
    discover  changes nothing, and returns the state, settings, companions and cron jobs of some units
    ask       runs checks, and changes nothing
    reserve   adds the address beside running units, so that the cluster finds the whole service running
    cancel    removes that address again
    take      ends the start of units at boot. It stops them, or keeps systemd from restarting them
    cron      changes nothing, and says whether some cron jobs can move to a unit
    take-cron moves them, and writes that unit
    give      lets systemd restart the running units, and start them at boot. It also gives cron its jobs back

Each step can be repeated.
"""
