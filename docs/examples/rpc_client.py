"""A SlimRPC client in Berlin that has rpc_server.py greet each of its arguments."""

import sys
from datetime import timedelta

import slim_bindings as slim
from common import BERLIN, connect, first_call, name_of, run

DEADLINE = timedelta(seconds=5)


async def main(first: str, *others: str) -> None:
    app, connection = await connect("demo/rpc/client", BERLIN)
    channel = slim.Channel.new_with_connection(app, name_of("demo/rpc/greeter"), connection)

    async def greet(person: str) -> None:
        reply = await channel.call_unary_async("demo.Greeter", "Greet", person.encode(), DEADLINE, None)
        print(reply.decode(), flush=True)

    await first_call(lambda: greet(first))
    for person in others:
        await greet(person)
    await channel.close_async(DEADLINE)


run(main(*sys.argv[1:] or ["you"]))
