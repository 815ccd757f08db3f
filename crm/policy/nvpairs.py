"""The earlier import path of `crm.cib.nvsets`."""

from crm.cib.nvsets import NvSet, Resolver, apply_sets, conditional, read_sets

__all__ = ["NvSet", "Resolver", "apply_sets", "conditional", "read_sets"]
