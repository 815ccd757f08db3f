"""The agents for load balancers (`director`), routed addresses (`routing`) and VRRP (`vrrp`).

The three packages are independent. Read `director.agent` first.
"""
