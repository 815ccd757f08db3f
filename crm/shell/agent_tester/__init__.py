"""Tools for authors of agents: `crm ra new`, `crm ra lint` and `crm ra test`. Read `contract_tests` first."""
