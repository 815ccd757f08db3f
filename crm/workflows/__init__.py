"""Procedures of several steps. Shell and console only show their plans, ask, and print the results.

    steps        the table of steps that a daemon runs on its machine
    driver       carries out a plan
    wizards      set up databases and other services from a few values
    protect      `crm protect`, `crm unprotect` and `crm data`
    fencing      `crm fencing setup`
    drill        `crm drill`
    serve_alone  `crm cluster serve-alone`
    securing     `crm cluster secure`
    migration    imports from other cluster managers, and the export

Read `driver.plan` first.
"""
