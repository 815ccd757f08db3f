"""The agents for load balancers (`director`), routed addresses (`routing`), VRRP (`vrrp`) and providers (`cloud`).

`names` and `probe_port` lead clients to a service where no address moves. `clients` cares for them while one does. The
packages are independent. They share `flows`, the kernel's tracking of connections, and its messages in `netlink`.
Read `director.agent` first.
"""
