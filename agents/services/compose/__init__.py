"""A node's part of `crm protect --compose`. Read `record` first.

Theory of operation. The cluster runs a project as a systemd unit, and `agents.storage.drbd` mounts its folders. One of
these folders has the record of the images that have last run on the data. A start uses exactly those images.

    facts       the values that `crm.workflows.protect.compose` and the nodes exchange
    project     judges a resolved project: what follows the service, and what cannot
    neighbours  finds the projects that share a network or a folder
    outsiders   finds those of them that are not protected
    places      looks at this machine's paths for those judgements
    docker      asks the engine, and runs Compose
    agreement   lets Compose compare the files with the containers
    sources     watches which files Compose reads
    record      the images, networks and volumes that belong to the data
    mirrored    which node's record counts, if the mirror takes the place of DRBD
    starting    the unit's start, with `networks` and `volumes`
    independence  keeps the trouble of one project away from the others
    late_volumes  lets new anonymous volumes follow
    leftovers   removes ended containers, but not their data
    images      copies images between the nodes
    outlook     repeats the checks of the set-up while the project runs
    keeper      keeps the records, and the images of a spare, up to date
    setup       inspects a node, and installs and removes the units
    logs        reads the logs of the containers
    checks      what the health says about a node
"""
