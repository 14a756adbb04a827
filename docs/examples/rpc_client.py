"""A SlimRPC client in Berlin that has rpc_server.py greet each of its arguments. "-" stands for the lines of its input."""

import sys
from datetime import timedelta
from functools import partial

import slim_bindings as slim
from common import BERLIN, connect, first_call, name_of, run, texts
from renewal import Renewing

DEADLINE = timedelta(seconds=5)


async def main(people: list[str]) -> None:
    app, connection = await connect("demo/rpc/client", BERLIN)

    async def new_channel() -> slim.Channel:
        return slim.Channel.new_with_connection(app, name_of("demo/rpc/greeter"), connection)

    greeter = Renewing(new_channel, lambda channel: channel.close_async(DEADLINE))

    async def greet(person: str) -> None:
        channel = await greeter.current()
        reply = await channel.call_unary_async("demo.Greeter", "Greet", person.encode(), DEADLINE, None)
        print(reply.decode(), flush=True)

    is_first = True
    async for person in texts(people):
        await (first_call(partial(greet, person)) if is_first else greet(person))
        is_first = False
    await greeter.close()


run(main(sys.argv[1:] or ["you"]))
