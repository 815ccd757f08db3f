"""Run the checks of `own_conditions` for the daemon: `python -m crm.health.self_check`.

The process spends most of its time on loading modules. So it prepares for that before it imports them.
"""

import gc

from agents.common.process.dataclass_cache import kept

if __name__ == "__main__":
    gc.disable()  # Modules are no garbage, and the process ends after two checks.
    with kept("own-checks"):
        from agents.checks.protocol import serve
        from crm.health.self_check.own_conditions import inspect
    serve(inspect)
