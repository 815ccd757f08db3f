"""Adds to the wheel: the manual, files of `install`, and the compiled commands if a C compiler works."""

import shutil
import sys
import sysconfig
from pathlib import Path

from setuptools import setup
from setuptools.command.bdist_wheel import bdist_wheel
from setuptools.command.build_py import build_py

sys.path.insert(0, str(Path(__file__).parent))

from crm.shell.forkserver.build import build
from crm.shell.forkserver.commands import COMMANDS
from crm.shell.installation.layout import DATA


def name_of(entry_point: str) -> str:
    return entry_point.partition("=")[0].strip()


class WheelWithPrograms(bdist_wheel):
    programs: tuple[str, ...] = ()

    def run(self) -> None:
        scripts = Path(self.bdist_dir, self.data_dir, "scripts")
        shutil.rmtree(scripts, ignore_errors=True)  # A failed build leaves its files.
        scripts.mkdir(parents=True)
        declared = map(name_of, self.distribution.entry_points["console_scripts"])
        # An installer replaces `#!python` by its interpreter (PEP 427).
        self.programs = build(scripts, "python", [name for name in declared if name in COMMANDS])
        if self.programs and not self.plat_name_supplied:
            self.plat_name, self.plat_name_supplied = sysconfig.get_platform(), True
        super().run()

    def write_wheelfile(self, wheelfile_base: str, *more: str) -> None:
        """Also remove the entry points of the compiled commands. The installer would write scripts over them."""
        super().write_wheelfile(wheelfile_base, *more)
        file = Path(wheelfile_base, "entry_points.txt")
        lines = file.read_text(encoding="utf-8").splitlines(keepends=True)
        file.write_text("".join(line for line in lines if name_of(line) not in self.programs), encoding="utf-8")


class ModulesWithManual(build_py):
    def run(self) -> None:
        """Also copy the pages to where `crm help` reads them (crm/admin/manual/topics.py)."""
        super().run()
        if not self.editable_mode:
            pages = Path(self.build_lib, "crm/admin/manual/pages")
            shutil.rmtree(pages, ignore_errors=True)  # An earlier build may have pages that are gone.
            for page in Path("docs").rglob("*.md"):
                copy = pages / page.relative_to("docs")
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(page, copy)


def data_files() -> list[tuple[str, list[str]]]:
    """Return what `man` and the shells find beside an environment, and what `crm cluster install` needs."""
    source = Path("install")
    found = [(f"share/man/man{page.suffix[1:]}", page) for page in source.glob("man/*")]
    found.append(("share/bash-completion/completions", source / "completion/vigil.bash"))
    found.append(("share/zsh/site-functions", source / "completion/_vigil"))
    for folder in DATA:
        files = filter(Path.is_file, (source / folder).rglob("*"))
        found += [(f"share/vigil/{file.parent.relative_to(source)}", file) for file in files]
    return [(place, [str(file)]) for place, file in sorted(found)]


setup(cmdclass={"bdist_wheel": WheelWithPrograms, "build_py": ModulesWithManual}, data_files=data_files())
