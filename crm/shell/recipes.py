"""The public path of the wizards' recipes (docs/reference/python.md)."""

from crm.workflows.wizards.recipes import *  # noqa: F403
