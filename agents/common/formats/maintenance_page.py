"""Names the attribute with which `ocf:vigil:ServiceCheck` reports a maintenance page. The status imports only this."""

from typing import Final

PAGE_ATTRIBUTE: Final = "{}-unavailable-until"
"""Transient node attribute, with the id of a check: until when it waits for the end of a 503, in seconds since 1970."""
