"""Finds the mistakes in a configuration. Read `verify` first."""
