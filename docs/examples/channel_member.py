"""A member in Paris that prints what it hears in a channel and its successors, until it is removed."""

import argparse
import asyncio

import slim_bindings as slim
from common import PARIS, connect, messages, run


async def listen(member: str, channel: slim.Session) -> None:
    async for message in messages(channel):
        # The line goes out in one write, since several members may share a terminal.
        print(f"{member} hears: {message.decode()}\n", end="", flush=True)


async def next_channel(app: slim.App) -> slim.Session:
    while True:
        session = await app.listen_for_session_async(None)
        if session.session_type() == slim.SessionType.GROUP:
            return session


async def main(member: str) -> None:
    app, _ = await connect(f"demo/members/{member}", PARIS)
    channel = await next_channel(app)
    while True:
        # The moderator invites its members to a new channel before it removes them from the old one.
        listening = asyncio.create_task(listen(member, channel))
        invitation = asyncio.create_task(next_channel(app))
        await asyncio.wait([listening, invitation], return_when=asyncio.FIRST_COMPLETED)
        if not invitation.done():
            invitation.cancel()
            return await listening
        listening.cancel()
        channel = invitation.result()


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("member", help="the last part of its name")
run(main(parser.parse_args().member))
