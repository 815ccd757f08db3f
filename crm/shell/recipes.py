"""The former import path of `crm.wizards.recipes`. It stays for programs that use it."""

from crm.wizards.recipes import Parameter, Recipe, every, named, parse

__all__ = ["Parameter", "Recipe", "every", "named", "parse"]
