"""A member in Paris that accepts one invitation, and prints what it hears until it is removed."""

import argparse
import contextlib

import slim_bindings as slim
from common import PARIS, connect, run


async def main(member: str) -> None:
    app, _ = await connect(f"demo/members/{member}", PARIS)
    channel = await app.listen_for_session_async(None)
    with contextlib.suppress(slim.SlimError):  # The moderator has removed this member.
        while True:
            message = await channel.get_message_async(None)
            # The line goes out in one write, since several members may share a terminal.
            print(f"{member} hears: {message.payload.decode()}\n", end="", flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("member", help="the last part of its name")
run(main(parser.parse_args().member))
