"""Reports the lines of keepalived.conf that no translator has read, and the differences between the nodes' files."""

from crm.workflows.migration.importing.blocks import LISTS, Block
from crm.workflows.migration.importing.keepalived_conf import Conf
from crm.workflows.migration.importing.keywords import Remainder
from crm.workflows.migration.importing.tables.keepalived import KEEPALIVED


def report_unread(conf: Conf) -> None:
    """Report all lines that no reader has used. Lines that are the same in two files are reported once."""
    _mark_per_node(conf)
    walk = _Walk(conf.remainder)
    for number, file in enumerate(conf.files):
        walk.report(file.root, (), again=number > 0)


def _mark_per_node(conf: Conf) -> None:
    """Mark settings that concern only one node as read, so that they are not reported as differences."""
    for file in conf.files:
        general = file.root.one("global_defs")
        if general is not None:
            if general.one("notification_email"):
                general.one("notification_email_from")
            general.one("router_id", "lvs_id")
            if any(each.name == "virtual_server" for each in file.root.inside) and (user := general.one("script_user")):
                conf.note(
                    user.place,
                    f"{user.whole}: scripts of a virtual_server run as root; "
                    f"for another user write  runuser -u USER -- COMMAND",
                )
        for block in file.root.all("vrrp_instance"):
            for peers in block.all("unicast_peer"):
                peers.take()
            block.one("mcast_src_ip", "unicast_src_ip")


class _Walk:
    """Visits the files one after the other, and remembers the lines of the earlier ones."""

    def __init__(self, remainder: Remainder) -> None:
        self.remainder = remainder
        self.known: dict[tuple[str, ...], Block] = {}  # by the enclosing blocks and the line's text
        self.first_lines: dict[tuple[tuple[str, ...], str], Block] = {}  # by the enclosing blocks and the keyword

    def report(self, block: Block, path: tuple[str, ...], *, again: bool) -> None:
        """Report the unread lines of a block. `again`: this is not the first file."""
        known = self.known
        here = block.name if block.name != "include" else ""
        for line in block.inside:
            own = (*path, line.whole)
            if own in known and not (known[own].is_read or line.is_read):
                self._misplaced(line)  # another file has the same line, which has been reported
                continue
            before = self.first_lines.setdefault((path, line.name), line)
            if own in known or line.is_read:
                known.setdefault(own, line)
                if line.name not in LISTS:
                    self.report(line, own, again=again)
                continue
            known[own] = line
            if again and before.is_read and not line.inside:
                self.remainder.differs(line.place, line.whole, before.place, before.whole)
            else:
                self.remainder.add(line.place, here, line.name, line.whole, of=block.whole if block.name else "")
                self._misplaced(line)

    def _misplaced(self, block: Block) -> None:
        """Report the lines that do not belong in a block that is left out. Usually a `}` is missing before them."""
        for line in block.inside if block.name in KEEPALIVED.blocks and block.name not in LISTS else ():
            if KEEPALIVED.find(block.name, line.name) is None:
                self.remainder.add(line.place, block.name, line.name, line.whole, of=block.whole)
