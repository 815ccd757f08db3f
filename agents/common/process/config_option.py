"""Reads the command line of the three daemons, which has only the option `--config`.

argparse, with the modules that it loads, would keep up to 1 MiB in each daemon for as long as the node runs. So it is
loaded only for help, for errors and for unusual spellings of the option.
"""

import sys

RESOLVED = "the resolved configuration (RUN_DIR/resolved.json)"
"""Help for the option of the daemons that vigild starts."""


def config_option(argv: list[str] | None, prog: str, description: str, meaning: str, default: str = "") -> str:
    """Return the value of `--config`. Without a `default`, the option is required. `meaning` is its help text.

    End the program after `--help` and after an error, as argparse does.
    """
    match sys.argv[1:] if argv is None else argv:
        case [] if default:
            return default
        case ["--config", path] if not path.startswith("-"):
            return path
    import argparse

    parser = argparse.ArgumentParser(prog=prog, description=description)
    parser.add_argument("--config", default=default, required=not default, help=meaning)
    return str(parser.parse_args(argv).config)
