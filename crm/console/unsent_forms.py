"""Keep what a user has typed when the login has ended meanwhile.

Theory of operation. Each form has a sealed draft, which proves the session that opened it. If that session has ended or
was replaced, the console keeps the draft in memory, and sends the browser to the login. Afterwards the same user gets
the draft's plan. Nothing is committed on the way, even if the user had pressed Commit.
"""

import asyncio
import secrets
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from aiohttp import web

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError

if TYPE_CHECKING:
    from crm.console.drafts import Draft

MAX_KEPT: Final = 5
"""Maximum number of drafts of one user. The oldest one goes first."""
KEPT_S: Final = 8 * 3600


@dataclass(slots=True)
class _Kept:
    draft: Draft
    resumed: bool = False


class UnsentForms:
    """The drafts that wait for their users."""

    def __init__(self) -> None:
        self._kept: dict[str, dict[str, _Kept]] = {}

    def keep(self, user: str, draft: Draft) -> str:
        """Keep a draft, and return the token to ask for it."""
        own, token = self._kept.setdefault(user, {}), secrets.token_hex(16)
        own[token] = _Kept(draft)
        if len(own) > MAX_KEPT:
            del own[next(iter(own))]
        asyncio.get_running_loop().call_later(KEPT_S, lambda: own.pop(token, None))
        return token

    def resume(self, user: str, token: str) -> Draft:
        """Return a draft. It stays, because the user may reload its page. Raise ApiError if it is not this user's."""
        found = self._kept.get(user, {}).get(token)
        if found is None:
            raise ApiError(errors.NOT_FOUND, "these entries belong to another user, or are no longer kept")
        found.resumed = True
        return found.draft

    def waiting(self, user: str) -> dict[str, str]:
        """Return the titles of the drafts that a user has not returned to, by their tokens."""
        return {token: each.draft.title for token, each in self._kept.get(user, {}).items() if not each.resumed}


UNFINISHED: Final = web.AppKey("unfinished", UnsentForms)
