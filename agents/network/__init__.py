"""The agents for load balancers (`director`), routed addresses (`routing`), VRRP (`vrrp`) and providers (`cloud`).

`names` and `probe_port` lead clients to a service where no address moves. The packages are independent.
Read `director.agent` first.
"""
