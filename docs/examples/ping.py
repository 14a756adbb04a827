"""A caller in Berlin that sends numbered messages to pong.py, which it knows only by name."""

import argparse
import asyncio
import time
from datetime import timedelta

import slim_bindings as slim
from common import BERLIN, connect, first_call, in_time, name_of, run


async def main(count: int, retries: bool) -> None:
    app, connection = await connect("demo/chat/ping", BERLIN)
    pong = name_of("demo/chat/pong")
    await in_time(app.set_route_async(pong, connection))
    config = slim.SessionConfig(
        session_type=slim.SessionType.POINT_TO_POINT,
        max_retries=10 if retries else None,
        interval=timedelta(seconds=1) if retries else None,
        metadata={},
        mls_settings=None,
    )
    session = await first_call(lambda: app.create_session_and_wait_async(config, pong))
    for number in range(1, count + 1):
        sent = time.monotonic()
        # One message is under way at a time, so no queue fills. Only the reply proves that it has arrived.
        await in_time(session.publish_and_wait_async(f"ping {number}".encode(), None, None))
        reply = await session.get_message_async(timedelta(seconds=20))
        print(f"{reply.payload.decode()} after {(time.monotonic() - sent) * 1000:.0f} ms", flush=True)
        await asyncio.sleep(0.3)
    await in_time(app.delete_session_and_wait_async(session))


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("count", type=int, help="how many messages to send")
parser.add_argument("--no-retries", action="store_true", help="do not send a lost message again")
options = parser.parse_args()
run(main(options.count, retries=not options.no_retries))
