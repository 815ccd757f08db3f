"""Detects that the other end of a connection is silent.

Theory of operation. Either end sends something every `PING_S`. If an end hears nothing for `SILENCE_S`, it closes the
stream, and the member tries to connect again. Every byte counts, because a large object can take longer than that.
The end that receives it gives signs of life meanwhile (`channel.Stream`), because it gets no pings.

On a busy machine, this process itself may be suspended for that long, and it reads waiting messages only afterwards. So
silence is counted in steps: a pause of this process counts as one step, and the other end still has the time of the
remaining steps. The first step is longer than `PING_S`. So no step ends while the other end is there, and an idle
process wakes up only for its messages.
"""

import asyncio
from typing import TYPE_CHECKING, Any, Final

from crm.core.remote_link.frames import SILENCE_S

if TYPE_CHECKING:
    from crm.core.remote_link.channel import Stream

SILENT: Final = f"silent for {SILENCE_S:g} s"
"""The problem of a stream whose other end has not closed it."""
STEPS_S: Final = (SILENCE_S / 2, *(SILENCE_S / 10,) * 5, 0.0)
"""The steps in which silence is counted. The last one only takes what has arrived during a pause before it."""


async def next_frame(stream: Stream) -> dict[str, Any] | None:
    """Return the next frame. None when the stream has ended or is silent; `stream.problem` says why."""
    arrivals = -1
    while stream.arrivals != arrivals:
        arrivals = stream.arrivals
        for step_s in STEPS_S:
            try:
                async with asyncio.timeout(step_s):
                    return await stream.receive()
            except TimeoutError:
                if stream.arrivals != arrivals:
                    break
    stream.problem = SILENT
    return None
