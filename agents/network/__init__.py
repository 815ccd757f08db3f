"""The agents for load balancers (`director`), routed addresses (`routing`), VRRP (`vrrp`) and providers (`cloud`).

The packages are independent. Read `director.agent` first.
"""
