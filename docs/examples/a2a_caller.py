"""An A2A client in Berlin that sends each of its arguments to a2a_agent.py."""

import asyncio
import sys

from a2a.client import minimal_agent_card
from a2a.helpers import get_stream_response_text, new_text_message
from a2a.types import Role, SendMessageRequest
from common import BERLIN, SECRET, first_call, run
from slima2a import client_transport, setup_slim_client


async def main(first: str, *others: str) -> None:
    _, app, _, connection = await setup_slim_client(
        "demo", "agents", "caller", slim_url=BERLIN, secret=SECRET, log_level="error"
    )
    config = client_transport.ClientConfig(
        supported_protocol_bindings=["slimrpc"],
        slimrpc_channel_factory=client_transport.slimrpc_channel_factory(app, connection),
    )
    card = minimal_agent_card("demo/agents/greeter", ["slimrpc"])
    client = client_transport.MultiAgentClientFactory(config).create(card)

    async def ask(text: str) -> None:
        question = SendMessageRequest(message=new_text_message(text, role=Role.ROLE_USER))
        async for answer in client.send_message(question):
            print(get_stream_response_text(answer))

    await first_call(lambda: ask(first))
    for text in others:
        await asyncio.wait_for(ask(text), timeout=20)


run(main(*sys.argv[1:] or ["you"]))
