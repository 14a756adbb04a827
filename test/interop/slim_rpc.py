"""A SlimRPC server and client, driven as driven.py says.

  ID unary SERVER WORD         one request and one answer
  ID stream SERVER WORD...     a stream of requests, and a stream of answers
  ID multicast WORD SERVER...  one request, and an answer from each server

A server answers a word with its own name, a colon and the word. "done" has the answers.
Each call has a channel of its own, so that servers join and leave for every multicast.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import timedelta
from typing import Any

import slim_bindings as slim
from driven import Attachment, attach, name_of, obey

SERVICE = "interop.Signer"
DEADLINE = timedelta(seconds=10)
# A multicast call that has lost its request lasts until its deadline, so this one is short.
MULTICAST_DEADLINE = timedelta(seconds=5)


async def items(receive: Callable[[], Awaitable[Any]]) -> AsyncIterator[Any]:
    """Yields the items of any of the library's streams, which share no type."""
    while not (item := await receive()).is_end():
        if item.is_error():
            raise item.error if hasattr(item, "error") else item[0]
        yield item


class SignOne(slim.UnaryUnaryHandler):
    def __init__(self, signature: bytes) -> None:
        self.signature = signature

    async def handle(self, request: bytes, context: slim.Context) -> bytes:
        return self.signature + request


class SignEach(slim.StreamStreamHandler):
    def __init__(self, signature: bytes) -> None:
        self.signature = signature

    async def handle(self, stream: slim.RequestStream, context: slim.Context, sink: slim.ResponseSink) -> None:
        async for request in items(stream.next_async):
            await sink.send_async(self.signature + request[0])
        await sink.close_async()


@asynccontextmanager
async def closing(channel: slim.Channel) -> AsyncIterator[None]:
    try:
        yield
    finally:
        await channel.close_async(DEADLINE)


class Client:
    def __init__(self, own: Attachment) -> None:
        self.own = own
        # A failed multicast keeps its channel, which has its routes when the call is repeated.
        self.groups: dict[tuple[str, ...], slim.Channel] = {}

    def channel_to(self, server: str) -> slim.Channel:
        return slim.Channel.new_with_connection(self.own.app, name_of(server), self.own.connection)

    async def unary(self, server: str, word: str) -> list[str]:
        async with closing(channel := self.channel_to(server)):
            answer = await channel.call_unary_async(SERVICE, "One", word.encode(), DEADLINE, None)
            return [answer.decode()]

    async def stream(self, server: str, *words: str) -> list[str]:
        async with closing(channel := self.channel_to(server)):
            call = channel.call_stream_stream(SERVICE, "Each", DEADLINE, None)
            for word in words:
                await call.send_async(word.encode())
            await call.close_send_async()
            return [answer[0].decode() async for answer in items(call.recv_async)]

    async def multicast(self, word: str, *servers: str) -> list[str]:
        if servers not in self.groups:
            members = [name_of(server) for server in servers]
            self.groups[servers] = slim.Channel.new_group_with_connection(self.own.app, members, self.own.connection)
        channel = self.groups[servers]
        call = await channel.call_multicast_unary_async(SERVICE, "One", word.encode(), MULTICAST_DEADLINE, None)
        answers = [answer.item.message.decode() async for answer in items(call.next_async)]
        await self.groups.pop(servers).close_async(DEADLINE)
        return sorted(answers)


async def main() -> None:
    own = await attach()
    signature = f"{own.name}:".encode()
    server = slim.Server.new_with_connection(own.app, name_of(own.name), own.connection)
    server.register_unary_unary(SERVICE, "One", SignOne(signature))
    server.register_stream_stream(SERVICE, "Each", SignEach(signature))
    client = Client(own)
    commands = {"unary": client.unary, "stream": client.stream, "multicast": client.multicast}
    await asyncio.gather(server.serve_async(), obey(own, commands))


asyncio.run(main())
