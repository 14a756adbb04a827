"""Real SLIM 3.x applications that come and go, each with a connection of its own.

    python crowd.py ENDPOINT
    python crowd.py NODE.yaml    (the node runs in this process too)

A line "TAG NAME VERB ARGUMENT..." of the input calls a method of the application of that name.
Each application takes its orders in turn. The output has "done TAG RESULT" or "failed TAG ERROR"
for each order, and "heard NAME TEXT" for each message that arrives.
"""

import asyncio
import contextlib
import itertools
import sys
import time
from collections.abc import Awaitable, Callable
from datetime import timedelta

import slim_bindings as slim
from app import (
    QUESTIONS,
    SECRET,
    connect,
    full_name,
    initialize,
    input_lines,
    is_answered,
    open_session,
    post,
    spawn,
)

# The library gives an invitation up after ten attempts, which are a second apart.
ORDER_TIMEOUT = 20
# Each invitation of a call can cost a second, if a message is faster than its route.
CALL_TIMEOUT = timedelta(seconds=14)
# All servers get a request at once, so an answer that is this much later than another never comes.
STRAGGLER_TIMEOUT = 2
VISIT_TIMEOUT = 5
MAX_VISITS = 1000
KNOCK_PERIOD = 0.2
LOAD = bytes(64_000)
# Retries and MLS would both hide the second copy of a message.
CHANNEL = slim.SessionConfig(
    session_type=slim.SessionType.GROUP,
    max_retries=None,
    interval=None,
    metadata={},
    mls_settings=None,
)
SECURE_CHANNEL = slim.SessionConfig(
    session_type=slim.SessionType.GROUP,
    max_retries=10,
    interval=timedelta(seconds=1),
    metadata={},
    mls_settings=slim.MlsSettings(header_integrity_validation_percent=100, max_seen_control_message_ids_size=None),
)
HAS_NODE = sys.argv[1].endswith(".yaml")

service_numbers = itertools.count()


def report(*words: str) -> None:
    # The library logs to the same pipe, so a line must be a single write.
    sys.stdout.write(" ".join(words) + "\n")
    sys.stdout.flush()


async def time_calls(
    call: Callable[[], Awaitable[object]], calls: str, seconds: str, pause: str, tidy: Callable[[], Awaitable[object]] | None = None
) -> str:
    """Makes at least so many calls for at least so many seconds, and returns the seconds of each. tidy follows each call."""
    took: list[float] = []
    end = time.monotonic() + float(seconds)
    while len(took) < int(calls) or time.monotonic() < end:
        if took:
            await asyncio.sleep(float(pause))
        began = time.monotonic()
        await call()
        took.append(time.monotonic() - began)
        if tidy:
            await tidy()
    return " ".join(f"{one:.6f}" for one in took)


class RollCall(slim.UnaryUnaryHandler):
    """Answers each request with the name of its server."""

    def __init__(self, name: str) -> None:
        self.name = name

    async def handle(self, request: bytes, _context: slim.Context) -> bytes:
        if len(request) < len(LOAD):
            report("heard", self.name, request.decode())
        return self.name.encode()


class Application:
    """Its public methods are the verbs of the orders."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.turn = asyncio.Lock()
        self.tasks: list[asyncio.Task[None]] = []
        self.service = slim.get_global_service() if HAS_NODE else slim.Service(f"crowd{next(service_numbers)}")

    async def start(self) -> None:
        self.connection = None if HAS_NODE else await connect(self.service, sys.argv[1])
        self.app = self.service.create_app_with_secret(full_name(self.name), SECRET)
        await self.app.subscribe_async(full_name(self.name), self.connection)

    async def quit(self) -> None:
        """Ends the connection without a word to anybody, as the end of a process does."""
        for task in self.tasks:
            task.cancel()
        if HAS_NODE:
            return
        with contextlib.suppress(AttributeError, slim.SlimError):  # It may have no connection.
            self.service.disconnect(self.connection)
        spawn(self._shut_down())

    async def _shut_down(self) -> None:
        with contextlib.suppress(TimeoutError, slim.SlimError):
            await asyncio.wait_for(self.service.shutdown_async(), ORDER_TIMEOUT)

    async def open(self, channel: str, mls: str = "") -> None:
        config = SECURE_CHANNEL if mls else CHANNEL
        self.session = await self.app.create_session_and_wait_async(config, full_name(channel))
        self.tasks.append(asyncio.create_task(self._listen(self.session)))

    async def accept(self) -> None:
        self.session = await self.app.listen_for_session_async(None)
        self.tasks.append(asyncio.create_task(self._listen(self.session)))

    async def _listen(self, session: slim.Session) -> None:
        # The library also reports the absence of another member as an error.
        for _ in range(100):
            try:
                while True:
                    message = await session.get_message_async(None)
                    report("heard", self.name, message.payload.decode())
            except slim.SlimError as error:
                report("error", self.name, repr(error))
                if "closed" in str(error):
                    return

    async def invite(self, member: str) -> None:
        await self.app.set_route_async(full_name(member), self.connection)
        await self.session.invite_and_wait_async(full_name(member))

    async def remove(self, member: str) -> None:
        await self.session.remove_and_wait_async(full_name(member))

    async def close(self) -> None:
        await self.app.delete_session_and_wait_async(self.session)

    async def idle(self, seconds: str) -> None:
        await asyncio.sleep(float(seconds))

    async def say(self, text: str) -> None:
        await post(self.session, text)

    async def serve(self) -> None:
        server = slim.Server.new_with_connection(self.app, full_name(self.name), self.connection)
        server.register_unary_unary("drills", "roll", RollCall(self.name))
        self.tasks.append(asyncio.create_task(server.serve_async()))

    async def call(self, server: str) -> None:
        channel = slim.Channel.new_with_connection(self.app, full_name(server), self.connection)
        async with asyncio.timeout(VISIT_TIMEOUT):
            await channel.call_unary_async("drills", "roll", self.name.encode(), CALL_TIMEOUT, None)
            await channel.close_async(CALL_TIMEOUT)

    async def time_first_call(self, server: str) -> str:
        """Starts, makes a SlimRPC call at once, and returns the seconds from its start to the answer."""
        began = time.monotonic()
        await self.start()
        channel = slim.Channel.new_with_connection(self.app, full_name(server), self.connection)
        await channel.call_unary_async("drills", "roll", self.name.encode(), CALL_TIMEOUT, None)
        took = time.monotonic() - began
        await channel.close_async(CALL_TIMEOUT)
        return f"{took:.3f}"

    async def time_first_session(self, host: str) -> str:
        """Does the same with a session that has the retries of the examples."""
        began = time.monotonic()
        await self.start()
        await self.app.set_route_async(full_name(host), self.connection)
        await self._open_with_retries(host)
        await self._ask()
        took = time.monotonic() - began
        await self.close()
        return f"{took:.3f}"

    async def time_session_calls(self, host: str, calls: str, seconds: str, pause: str) -> str:
        await self.app.set_route_async(full_name(host), self.connection)
        await self._open_with_retries(host)
        took = await time_calls(self._ask, calls, seconds, pause)
        await self.close()
        return took

    async def time_new_sessions(self, host: str, calls: str, seconds: str, pause: str) -> str:
        async def open_and_ask() -> None:
            await self._open_with_retries(host)
            await self._ask()

        await self.app.set_route_async(full_name(host), self.connection)
        return await time_calls(open_and_ask, calls, seconds, pause, tidy=self.close)

    async def time_rpc_calls(self, server: str, calls: str, seconds: str, pause: str) -> str:
        channel = slim.Channel.new_with_connection(self.app, full_name(server), self.connection)
        took = await time_calls(lambda: channel.call_unary_async("drills", "roll", b"?", CALL_TIMEOUT, None), calls, seconds, pause)
        await channel.close_async(CALL_TIMEOUT)
        return took

    async def _open_with_retries(self, host: str) -> None:
        session = await open_session(self.app, host, ORDER_TIMEOUT, repeat=timedelta(seconds=1), retries=10)
        if session is None:
            raise RuntimeError("no session")
        self.session = session

    async def _ask(self) -> None:
        await post(self.session, QUESTIONS[0])
        await self.session.get_message_async(None)

    async def flood(self, server: str, seconds: str) -> None:
        channel = slim.Channel.new_with_connection(self.app, full_name(server), self.connection)
        end = time.monotonic() + float(seconds)
        while time.monotonic() < end:
            await channel.call_unary_async("drills", "roll", LOAD, CALL_TIMEOUT, None)

    async def keep_calling(self, server: str) -> None:
        await self.start()
        self.tasks.append(asyncio.create_task(self._keep_calling(server)))

    async def _keep_calling(self, server: str) -> None:
        for _ in range(MAX_VISITS):
            with contextlib.suppress(TimeoutError, slim.RpcError, slim.SlimError):
                await self.call(server)
            await asyncio.sleep(2 * KNOCK_PERIOD)

    async def dial(self, *servers: str) -> None:
        names = [full_name(server) for server in servers]
        self.channel = slim.Channel.new_group_with_connection(self.app, names, self.connection)

    async def multicast(self, text: str) -> str:
        """Makes one SlimRPC call, and returns who has answered."""
        replies = await self.channel.call_multicast_unary_async(
            "drills", "roll", text.encode(), CALL_TIMEOUT, None
        )
        answers = []
        patience = None
        while not (reply := await asyncio.wait_for(replies.next_async(), patience)).is_end():
            if reply.is_error():
                raise RuntimeError(str(reply))
            answers.append(reply.item.message.decode())
            patience = STRAGGLER_TIMEOUT
        return " ".join(sorted(answers))

    async def hang_up(self) -> None:
        await self.channel.close_async(CALL_TIMEOUT)

    async def knock(self, host: str) -> str:
        """Starts, asks the host again and again, and returns the seconds until the first answer."""
        began = time.monotonic()
        answered = asyncio.Event()

        async def ask() -> None:
            if await is_answered(self.app, host):
                answered.set()

        await self.start()
        await self.app.set_route_async(full_name(host), self.connection)
        while not answered.is_set():
            self.tasks.append(asyncio.create_task(ask()))
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(answered.wait(), KNOCK_PERIOD)
        return f"{time.monotonic() - began:.3f}"

    async def visit(self, delay: str, period: str, *hosts: str) -> None:
        """Sends clients with this name to the hosts in turn, until the order to quit."""
        self.tasks.append(asyncio.create_task(self._visit(float(delay), float(period), hosts)))

    async def _visit(self, delay: float, period: float, hosts: tuple[str, ...]) -> None:
        await asyncio.sleep(delay)
        for number in range(MAX_VISITS):
            client = Application(self.name)._ask_once(hosts[number % len(hosts)], number)
            self.tasks.append(asyncio.create_task(client))
            await asyncio.sleep(period)

    async def _ask_once(self, host: str, number: int) -> None:
        try:
            async with asyncio.timeout(VISIT_TIMEOUT):
                await self.start()
                await self.app.set_route_async(full_name(host), self.connection)
                if session := await open_session(self.app, host):
                    await post(session, QUESTIONS[0])
                    await session.get_message_async(None)
                    report("heard", self.name, f"answer-{number}")
                    await self.app.delete_session_and_wait_async(session)
        except (TimeoutError, slim.SlimError) as error:
            report("error", self.name, repr(error))
        finally:
            await self.quit()


async def obey(tag: str, application: Application, verb: str, arguments: list[str]) -> None:
    try:
        async with application.turn, asyncio.timeout(ORDER_TIMEOUT):
            report("done", tag, await getattr(application, verb)(*arguments) or "")
    # An attribute is missing if an earlier order has failed.
    except (AttributeError, RuntimeError, TimeoutError, slim.RpcError, slim.SlimError) as error:
        report("failed", tag, f"{application.name} {verb} {arguments}: {error!r}")


async def main() -> None:
    if HAS_NODE:
        slim.uniffi_set_event_loop(asyncio.get_running_loop())
        slim.initialize_from_config_with_error(sys.argv[1])
        report("ready pid")
    else:
        initialize()
    applications: dict[str, Application] = {}
    async for line in await input_lines():
        tag, name, verb, *arguments = line.decode().split()
        application = applications.pop(name, None) or Application(name)
        if verb != "quit":
            applications[name] = application
        spawn(obey(tag, application, verb, arguments))


if __name__ == "__main__":
    asyncio.run(main())
