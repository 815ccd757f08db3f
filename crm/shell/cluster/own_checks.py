"""A daemon of Vigil 0.4 starts `crm.node_checks` by this name, also after an upgrade of its package."""

import runpy

if __name__ == "__main__":
    runpy.run_module("crm.node_checks", run_name="__main__")
