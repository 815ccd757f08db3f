"""The command and the exit codes of each class of agents, with one module for each. Read `ocf` first."""
