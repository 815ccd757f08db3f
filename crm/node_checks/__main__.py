"""Run the checks of `own_conditions` for the daemon: `python -m crm.node_checks`.

The process spends most of its time on loading modules. So it prepares for that before it imports them.
"""

from __future__ import annotations

import gc

from agents.dataclass_cache import kept

if __name__ == "__main__":
    gc.disable()  # Modules are no garbage, and the process ends after two checks.
    with kept("own-checks"):
        from agents.conditions.serving import serve
        from crm.node_checks.own_conditions import inspect
    serve(inspect)
