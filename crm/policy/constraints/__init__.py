"""Reads location, colocation and ordering constraints. `read` calls one module for each kind. Read `read` first."""
