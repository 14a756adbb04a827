"""A member in Paris that prints what it hears in a channel, until it is removed."""

import argparse

import slim_bindings as slim
from common import PARIS, connect, messages, run


async def next_channel(app: slim.App) -> slim.Session:
    while True:
        session = await app.listen_for_session_async(None)
        if session.session_type() == slim.SessionType.GROUP:
            return session


async def main(member: str) -> None:
    app, _ = await connect(f"demo/members/{member}", PARIS)
    async for message in messages(await next_channel(app)):
        # The line goes out in one write, since several members may share a terminal.
        print(f"{member} hears: {message.decode()}\n", end="", flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("member", help="the last part of its name")
run(main(parser.parse_args().member))
