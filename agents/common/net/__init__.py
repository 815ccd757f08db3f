"""Addresses, ARP, events of interfaces, and requests to a service. Read `garp` first."""
