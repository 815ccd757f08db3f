"""Service addresses that a provider's API moves between rented servers. Read `agent` first.

cluster      asks the node's daemon for the account, and shares who has had an address last
machine      puts an address on its interface, and keeps the notes of this machine
agent        `ocf:vigil:CloudAddress`
inspection   tells `crm protect` and the wizards whether an address is the provider's
checks       asks the provider about the configured addresses, and repairs a wrong assignment
"""

from typing import Final

START_S: Final = 90
"""The timeout of a start that the set-ups write."""
