"""Makes random faults in a lab with a replicated database. Exit code 1: a check has failed. Needs root."""

import argparse
import json
import signal
import sys
import tempfile
import time
from collections import deque
from functools import partial
from pathlib import Path

from crm.shell.lab.layout import Timers
from data_faults import folders, mariadb, plans, services
from data_faults.site import Site, built
from data_faults.trial import Result, Trial
from data_faults.year import building
from data_faults.year.work import YearTrial

SERVICES = {**services.SERVICES, "folders": folders.SERVICE, **building.SITES}
TRIALS = {"folders": folders.FolderTrial, "mariadb": mariadb.MariadbTrial, "mariadb-strict": mariadb.MariadbTrial}
TRIALS |= dict.fromkeys(building.SITES, YearTrial)
KEPT_WRITES = 10_000


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def keep_evidence(site: Site, result: Result, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    files = {
        "steps": "\n".join([*result.diary, *map(str, result.wrongs)]),
        "writes": "\n".join(map(json.dumps, site.clients.writes[-KEPT_WRITES:])),
        "status": site.run("n1", "sh", "-c", "crm status; crm why db; crm_mon -1A; crm configure show").stdout,
        "events": site.run("n1", "crm", "events", "--limit", "400").stdout,
        "cib.xml": site.run("n1", "cibadmin", "-Q").stdout,
    }
    for node in site.nodes:
        files[f"{node}.log"] = site.lab.lab.log(node).read_text(errors="replace")
        files[f"{node}-database.log"] = site.run(node, "sh", "-c", f"cat {site.service.logs}").stdout
    for name, text in files.items():
        (folder / name).write_text(f"{text}\n", encoding="utf-8")
    say(f"    evidence: {folder}")


def arguments() -> argparse.Namespace:
    steps = "\n".join(f"  {form:22}{meaning}" for form, meaning in plans.STEPS.items())
    parser = argparse.ArgumentParser(
        "data_faults",
        description=__doc__,
        epilog=f"steps (node 0 is the primary at the start of the trial):\n{steps}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("service", choices=SERVICES)
    parser.add_argument("--nodes", type=int, choices=(2, 3), default=2)
    parser.add_argument("--half-dead", action="store_true", help="two links, and faults of cables and disks")
    parser.add_argument("--idle", action="store_true", help="begin each random trial while the keepers rest")
    parser.add_argument("--faults", type=int, default=50)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--replay", nargs="+", metavar="STEPS", help="these trials instead of random ones")
    parser.add_argument("--skip", type=int, default=0, help="leave out so many trials, to go on with an earlier run")
    parser.add_argument("--deadtime-ms", type=int, default=2000)
    parser.add_argument("--limit", type=float, default=300, help="seconds after which a wait fails")
    parser.add_argument("--evidence", type=Path, help="the folder for the logs of failed trials")
    options = parser.parse_args()
    service = SERVICES[options.service]
    if options.nodes < service.least_nodes:
        parser.error(f"{options.service} needs more nodes; expected --nodes {service.least_nodes}")
    whole = options.service in building.SITES
    year = plans.YEAR if options.nodes == 2 else plans.YEAR_OF_THREE
    patterns, last = (year, ("all-clear",)) if whole else (service.all_patterns, ())
    if (options.half_dead or options.idle) and whole:
        parser.error(f"--half-dead and --idle are not for {options.service}; expected a database or folders")
    patterns = plans.HALF_DEAD if options.half_dead else patterns
    at_random = plans.at_random(options.seed, options.nodes, options.faults, patterns)
    if options.idle:
        at_random = (plans.after_idle(line, options.nodes) for line in at_random)
    options.lines = [*(options.replay or at_random), *last]
    try:
        steps = plans.parse(" ".join(options.lines[options.skip :]), options.nodes)
    except ValueError as error:
        parser.error(str(error))
    if foreign := {step.name for step in steps} - (own := plans.names_in(patterns + last)):
        parser.error(f"{options.service} has no step {min(foreign)}; expected one of {', '.join(sorted(own))}")
    options.faults = plans.count_faults(steps)
    return options


def main() -> int:
    options = arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the lab is taken down
    dead_ms = options.deadtime_ms
    timers = Timers(dead_ms // 5, dead_ms * 3 // 5, dead_ms, dead_ms * 5)
    say(f"{options.service} on {options.nodes} nodes, {'replay' if options.replay else f'seed {options.seed}'}")
    waiting, results = deque(list(enumerate(options.lines, 1))[options.skip :]), []
    build = building.built if options.service in building.SITES else partial(built, second_link=options.half_dead)
    while waiting:
        with build(SERVICES[options.service], options.nodes, timers, options.limit) as site:
            while waiting:
                number, line = waiting.popleft()
                say(f"{number:3} {time.strftime('%T')} '{line}'")
                trial = TRIALS.get(options.service, Trial)(site, line)
                results.append(result := trial.run())
                asked = f", {result.asked} times asked for a copy" if result.asked else ""
                say(f"    {result.acknowledged} acknowledged, {len(result.lost)} lost, gap {result.gap_s:.1f} s{asked}")
                if result.remark:
                    say(f"    {result.remark}")
                if result.wrongs:
                    say("\n".join(f"    WRONG: {wrong}" for wrong in result.wrongs))
                    options.evidence = options.evidence or Path(tempfile.mkdtemp(prefix="data-faults-"))
                    keep_evidence(site, result, options.evidence / str(number))
                if not trial.leaves_lab_usable():
                    say("    the run goes on in a new lab")
                    break
    say(f"    {time.strftime('%T')} the end")
    failed = sum(bool(each.wrongs) for each in results)
    say(
        f"{options.faults} faults in {len(results)} trials, of which {failed} failed; "
        f"{sum(each.acknowledged for each in results)} writes acknowledged, {sum(len(each.lost) for each in results)} lost"
    )
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
