"""A real SLIM 3.x application that sends numbered messages and reports what arrives.

    python app.py ENDPOINT NAME [talk:NAME | insist:NAME | call:NAME | serve:NAME]...

"talk" sends on one session without retries; "call" opens a session for each message;
"insist" sends less often, on one session with retries; "serve" announces one more name.
Each line of the output is "sent" or "got", a flow, a number and the time in microseconds.

A line "TAG NAME SESSIONS" of the input opens so many sessions and asks questions on each.
The output then has "asked", the tag, and the number of sessions that got every answer.
"""

import asyncio
import contextlib
import itertools
import os
import sys
import time
from collections.abc import Coroutine
from datetime import timedelta

import slim_bindings as slim

TALK_PERIOD = 0.1
CALL_PERIOD = 0.25
INSIST_PERIOD = 0.5
SESSION_TIMEOUT = 3
# A question is never repeated, so patience on a busy machine hides no loss.
QUESTION_TIMEOUT = 6
# By default the library repeats a handshake after 1 s. That hides a lost one, and on a slow
# path the second answer breaks the session. So a question's handshake is not repeated either.
NEVER = timedelta(minutes=1)
# Every tenth message gets a reply. A sender that hears only heartbeats takes the receiver
# for offline when two of them are lost, and drops messages long after the outage.
REPLY = "alive"
# A stale route loses every second message, so one question would not show it.
QUESTIONS = ("?1", "?2", "?3", "?4")
SECRET = "a-secret-for-drills-of-32-characters-or-more"
# Reports keep the true time. testdata/clock.c leaves Linux's coarse clock alone, for which Python has no name.
CLOCK_REALTIME_COARSE = 5
REPORT_CLOCK = CLOCK_REALTIME_COARSE if "CLOCK_AHEAD" in os.environ else time.CLOCK_REALTIME

# The event loop holds its tasks only weakly.
tasks: set[asyncio.Task[None]] = set()


def spawn(work: Coroutine[None, None, None]) -> None:
    task = asyncio.create_task(work)
    tasks.add(task)
    task.add_done_callback(tasks.discard)


def report(event: str, message: str) -> None:
    print(event, message, time.clock_gettime_ns(REPORT_CLOCK) // 1000, flush=True)


def full_name(name: str) -> slim.Name:
    return slim.Name(*name.split("/")) if "/" in name else slim.Name("org", "drills", name)


async def receive(session: slim.Session) -> None:
    with contextlib.suppress(slim.SlimError):  # The other side has closed the session.
        while True:
            message = (await session.get_message_async(None)).payload.decode()
            if message in QUESTIONS:
                spawn(post(session, "!" + message))
            elif message != REPLY:
                report("got", message)
                if message.endswith("9"):
                    spawn(post(session, REPLY))


async def open_session(
    app: slim.App, to: str, seconds: int = SESSION_TIMEOUT, repeat: timedelta | None = None, retries: int | None = None
) -> slim.Session | None:
    config = slim.SessionConfig(
        session_type=slim.SessionType.POINT_TO_POINT,
        max_retries=retries,
        interval=repeat,
        metadata={},
        mls_settings=None,
    )
    opened = await app.create_session_async(config, full_name(to))
    try:
        await asyncio.wait_for(opened.completion.wait_async(), seconds)
    except (TimeoutError, slim.SlimError):
        await app.delete_session_async(opened.session)
        return None
    return opened.session


async def post(session: slim.Session, message: str) -> None:
    await session.publish_async(message.encode(), None, None)


async def talk(app: slim.App, flow: str, to: str) -> None:
    while (session := await open_session(app, to)) is None:
        await asyncio.sleep(CALL_PERIOD)
    await keep_sending(session, flow, TALK_PERIOD)


async def insist(app: slim.App, flow: str, to: str) -> None:
    while (session := await open_session(app, to, repeat=timedelta(seconds=1), retries=10)) is None:
        await asyncio.sleep(CALL_PERIOD)
    await keep_sending(session, flow, INSIST_PERIOD)


async def keep_sending(session: slim.Session, flow: str, period: float) -> None:
    spawn(receive(session))
    for number in itertools.count():
        report("sent", f"{flow} {number}")
        spawn(post(session, f"{flow} {number}"))
        await asyncio.sleep(period)


async def call_once(app: slim.App, to: str, message: str) -> None:
    if session := await open_session(app, to):
        await post(session, message)
        await asyncio.sleep(SESSION_TIMEOUT)  # Closing drops what is under way.
        await app.delete_session_async(session)


async def call(app: slim.App, flow: str, to: str) -> None:
    for number in itertools.count():
        report("sent", f"{flow} {number}")
        spawn(call_once(app, to, f"{flow} {number}"))
        await asyncio.sleep(CALL_PERIOD)


async def is_answered(app: slim.App, to: str) -> bool:
    if (session := await open_session(app, to, QUESTION_TIMEOUT, NEVER)) is None:
        return False
    missing = {"!" + question for question in QUESTIONS}
    with contextlib.suppress(TimeoutError, slim.SlimError):
        async with asyncio.timeout(QUESTION_TIMEOUT):
            for question in QUESTIONS:
                await post(session, question)
            while missing:
                missing.discard((await session.get_message_async(None)).payload.decode())
    with contextlib.suppress(slim.SlimError):
        await app.delete_session_async(session)
    return not missing


async def ask(app: slim.App, connection: int, tag: str, to: str, sessions: str) -> None:
    await app.set_route_async(full_name(to), connection)
    answered = await asyncio.gather(*(is_answered(app, to) for _ in range(int(sessions))))
    report("asked", f"{tag} {sum(answered)}")


async def input_lines() -> asyncio.StreamReader:
    lines = asyncio.StreamReader()
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    return lines


async def obey(app: slim.App, connection: int) -> None:
    lines = await input_lines()
    report("ready", app.id())
    async for line in lines:
        spawn(ask(app, connection, *line.decode().split()))


def initialize() -> None:
    slim.uniffi_set_event_loop(asyncio.get_running_loop())
    slim.initialize_with_configs(
        runtime_config=slim.new_runtime_config(),
        tracing_config=slim.new_tracing_config_with("error", False, False, []),
        service_config=[slim.new_service_config()],
    )


async def connect(service: slim.Service, endpoint: str) -> int:
    config = slim.new_insecure_client_config(endpoint)
    # On a busy machine, the first handshake of a process can take longer than the node waits.
    with contextlib.suppress(slim.SlimError):
        return await service.connect_async(config)
    return await service.connect_async(config)


async def main(endpoint: str, name: str, *orders: str) -> None:
    initialize()
    service = slim.get_global_service()
    connection = await connect(service, endpoint)
    app = service.create_app_with_secret(full_name(name), SECRET)
    await app.subscribe_async(full_name(name), connection)
    for order in orders:
        verb, to = order.split(":")
        if verb == "serve":
            await app.subscribe_async(full_name(to), connection)
            continue
        await app.set_route_async(full_name(to), connection)
        spawn({"talk": talk, "insist": insist, "call": call}[verb](app, f"{name}>{to}", to))
    spawn(obey(app, connection))
    while True:
        # After one caller has failed, others may come.
        with contextlib.suppress(slim.SlimError):
            spawn(receive(await app.listen_for_session_async(None)))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
