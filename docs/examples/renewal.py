"""Replaces a SlimRPC Channel, or a session with MLS, before it stops working.

In slim-bindings 3.3.9 both keep the token with which they were opened, and that expires after an hour.
The application and its connection need no renewal.
"""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable

import slim_bindings as slim

# This leaves a call that has just begun 15 minutes. With tokens that last less than an hour, renew sooner.
RENEW_AFTER_SECONDS = 45 * 60
CLOSE_TIMEOUT_SECONDS = 5


class Renewing[Handle]:
    """Ask for the current handle before each use. It serves one task, since a renewal closes the old handle."""

    def __init__(self, create: Callable[[], Awaitable[Handle]], close: Callable[[Handle], Awaitable[None]]) -> None:
        self._create = create
        self._close = close
        self._handle: Handle | None = None
        self._renew_at = 0.0

    async def current(self) -> Handle:
        # Tokens follow the wall clock, which also counts the time for which a machine has slept.
        now = time.time()
        if self._handle is None or now >= self._renew_at:
            # The new one comes first, so that the members of a channel are never without one.
            successor = await self._create()
            await self.close()
            self._handle, self._renew_at = successor, now + RENEW_AFTER_SECONDS
        return self._handle

    async def close(self) -> None:
        handle, self._handle = self._handle, None
        if handle is not None:
            # After an idle hour the token has expired, and the other side no longer answers.
            with contextlib.suppress(TimeoutError, slim.SlimError, slim.RpcError):
                await asyncio.wait_for(self._close(handle), CLOSE_TIMEOUT_SECONDS)
