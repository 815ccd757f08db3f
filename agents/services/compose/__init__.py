"""A node's part of `crm protect --compose`. Read `record` first.

Theory of operation. The cluster runs a project as a systemd unit, and `agents.storage.drbd` mounts its folders. One of
these folders has the record of the images that have last run on the data. A start uses exactly those images.

    facts     the values that `crm.workflows.protect.compose` and the nodes exchange
    project   judges a resolved project: what follows the service, and what cannot
    places    looks at this machine's paths for that judgement
    docker    asks the engine, and runs Compose
    record    the images that belong to the data
    mirrored  which node's record counts, if the mirror takes the place of DRBD
    starting  the unit's start
    images    copies images between the nodes
    outlook   repeats the checks of the set-up while the project runs
    keeper    keeps the record, and the images of a spare, up to date
    setup     inspects a node, and installs and removes the units
    logs      reads the logs of the containers
    checks    what the health says about a node
"""
