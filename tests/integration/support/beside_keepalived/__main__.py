"""Compare generated configurations: make beside-keepalived OPTIONS="--jobs 4 7 19". Needs root and keepalived."""

import argparse
import os
import shutil
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from beside_keepalived import gaps
from beside_keepalived.comparison import Result, compare
from beside_keepalived.scenarios import generate
from crm.shell.lab import cpu_load

LIMIT_S = 90.0


def play(seed: int) -> Result:
    """Compare one configuration, and keep its files and logs if it has an unannounced difference."""
    folder = Path(tempfile.mkdtemp(prefix=f"beside-keepalived-{seed}-"))
    scenario, began = generate(seed), time.monotonic()
    result = compare(scenario, folder, LIMIT_S)
    cost = f"{time.monotonic() - began:.0f} s, load {os.getloadavg()[0]:.1f}"
    lines = [f"seed {seed}: {len(scenario.files)} nodes, {result.steps} steps, {cost}"]
    if result.delays:
        lines.append("first address to script: keepalived {:.2f} s, Vigil {:.2f} s".format(*result.delays))
    lines += [f"announced: {each}" for each in result.announced] + [f"DIFFERENT: {each}" for each in result.unannounced]
    if result.unannounced:
        lines += [", ".join(step.text.strip() for step in scenario.steps[: result.steps]), f"files and logs: {folder}"]
    else:
        shutil.rmtree(folder)
    sys.stdout.write("\n    ".join(lines) + "\n")
    sys.stdout.flush()
    return result


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seeds", nargs="*", type=int, default=range(1, 51), help="default: 1 to 50")
    parser.add_argument("--jobs", type=int, default=3, help="configurations at a time")
    parser.add_argument("--gaps", type=int, metavar="ROUNDS", help="measure how long each fault silences an address")
    parser.add_argument("--addresses", type=int, default=1, help=f"for --gaps: 1 to {gaps.MAX_ADDRESSES}")
    parser.add_argument("--all-faults", action="store_true", help="for --gaps: also boots, cables and a clean stop")
    cpu_load.add_option(parser)
    options = parser.parse_args()
    if not 1 <= options.addresses <= gaps.MAX_ADDRESSES:
        parser.error(f"--addresses: expected 1 to {gaps.MAX_ADDRESSES}")
    if options.load and not options.gaps:
        parser.error("--load needs --gaps")
    if options.gaps:
        faults = list(gaps.FAULTS) if options.all_faults else gaps.USUAL_FAULTS
        return gaps.report(options.gaps, options.addresses, faults, options.load)
    with ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(play, options.seeds))
    failed = sum(bool(each.unannounced) for each in results)
    sys.stdout.write(
        f"{len(results)} configurations, {sum(each.steps for each in results)} steps: "
        f"{sum(bool(each.announced) for each in results)} with announced differences, {failed} with others\n"
    )
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
