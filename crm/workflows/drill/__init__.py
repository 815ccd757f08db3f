"""Prove the failover of a service by doing it. Shell and console only show the plan, ask, and print the result.

Read `plan` first.

| module | content |
|---|---|
| `drilled_service` | the service, where it serves, and why a node cannot take it |
| `lease` | the constraints that move it, and that end by themselves |
| `questions` | what a client on another node asks; `crm.health.proof` judges the answers |
| `plan` | `plan`, which changes nothing |
| `procedure` | `perform`, which makes the round trip |
| `result` | the values of the answer, and their sentences |
"""
