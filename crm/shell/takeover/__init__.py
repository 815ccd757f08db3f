"""Moves a running Pacemaker cluster to Vigil without stopping a service, and back. Read `steps` first.

Theory of operation. In maintenance mode, both cluster managers leave every resource alone, even while they start and
stop. So the services keep running while Pacemaker stops and Vigil starts with the same configuration, still in
maintenance mode. Vigil then probes every resource. It manages them only after all were found where they ran before.
Each step can be repeated, and `back` undoes all of them. Until the last step, no cluster manager acts on the services.

    pacemaker      commands of the running Pacemaker cluster
    plan           Vigil's configuration, and what would be different
    steps          detach, switch, attach and back
    commands       Vigil's commands in the place of Pacemaker's
    programs       other programs that use Pacemaker
    runtime_state  tickets and promotion scores
    sbd            fencing with SBD's disks, for vigil-sbd
"""
