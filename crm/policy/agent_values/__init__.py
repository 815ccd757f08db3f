"""Gives forecasts the node attributes and promotion scores that agents will set. Read `setters` first.

| module | job |
|---|---|
| `setters` | knows which attributes the usual agents set, and which other agents may set one |
| `readers` | finds the resources that depend on an attribute |
| `effects` | writes the values into the CIB of a forecast, after each transition |
| `doubts` | says which of these values are assumed or unknown |

`crm.policy.replicas.elections` has the promotion scores of databases and of DRBD.
"""
