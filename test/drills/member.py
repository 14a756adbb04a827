"""A real SLIM 3.x application in a channel with retries, which sends numbered messages to the others.

    python member.py ENDPOINT NAME MEMBER...

The first member opens the channel and invites the others. The output is that of app.py, with one
flow from each member to each other member.
"""

import asyncio
import itertools
import sys
from datetime import timedelta

import slim_bindings as slim
from app import SECRET, TALK_PERIOD, connect, full_name, initialize, post, report, spawn

# docs/applications.md promises that these retries lose no message.
CHANNEL = slim.SessionConfig(
    session_type=slim.SessionType.GROUP,
    max_retries=10,
    interval=timedelta(seconds=1),
    metadata={},
    mls_settings=None,
)


async def open_channel(app: slim.App, connection: int, name: str, guests: list[str]) -> slim.Session:
    session = await app.create_session_and_wait_async(CHANNEL, full_name(f"room-of-{name}"))
    for guest in guests:
        await app.set_route_async(full_name(guest), connection)
        await session.invite_and_wait_async(full_name(guest))
    return session


async def speak(session: slim.Session, name: str, others: list[str], begin: asyncio.Event) -> None:
    await begin.wait()
    for number in itertools.count():
        for other in others:
            report("sent", f"{name}>{other} {number}")
        spawn(post(session, f"{name} {number}"))
        await asyncio.sleep(TALK_PERIOD)


async def listen(session: slim.Session, name: str, heard: asyncio.Event) -> None:
    while True:
        try:
            sender, number = (await session.get_message_async(None)).payload.decode().split()
        except slim.SlimError as error:
            # The library also reports the absence of another member as an error.
            print("error", repr(error), flush=True)
            if "closed" in str(error):
                raise
            continue
        report("got", f"{sender}>{name} {number}")
        heard.set()


async def main(endpoint: str, name: str, *members: str) -> None:
    initialize()
    service = slim.get_global_service()
    connection = await connect(service, endpoint)
    app = service.create_app_with_secret(full_name(name), SECRET)
    await app.subscribe_async(full_name(name), connection)
    report("ready", app.id())
    others = [member for member in members if member != name]
    # A guest speaks when it has heard the moderator, since all have joined by then.
    complete = asyncio.Event()
    if name == members[0]:
        session = await open_channel(app, connection, name, others)
        complete.set()
    else:
        session = await app.listen_for_session_async(None)
    spawn(speak(session, name, others, complete))
    await listen(session, name, complete)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
