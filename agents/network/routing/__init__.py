"""Announces service addresses to routers. BIRD or FRR speaks the protocols. Read `address` first.

    bird_config       the configuration of Vigil's own BIRD (without I/O)
    damping           when a check withdraws a route, and when the route returns (without I/O)
    daemons           asks BIRD or FRR about its sessions and routes
    interfaces        the interfaces that hold the addresses, and the node's networks
    forwarding_test   tries whether a router forwards to an address
    attributes        publishes node attributes, and notices a silent vigild
    base_agent        what the two agents share
    route_preference  lets a new holder's route beat that of a dead node
    own_bird          runs that BIRD
    sessions          `ocf:vigil:Routing` and its process
    address           `ocf:vigil:RoutedAddress` and its process

The package uses only the standard library, because it is started without site packages.
"""
