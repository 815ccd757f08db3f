"""`crm protect --compose`: gives a running project of Docker Compose to the cluster, and back. Read `adopt` first.

request  what the user asks for
members  which projects are one service
nodes    lets the nodes run the steps of `agents.services.compose`
mirror   offers the mirror to nodes without DRBD
adopt    plans `crm protect`
release  plans `crm unprotect`, for any service
leaving  takes one project out of a service
"""
