"""A client on agntcy-app-sdk in Berlin that makes a request, a broadcast and a call of an MCP tool."""

import argparse
import asyncio
import uuid

from a2a.helpers import get_message_text, get_stream_response_text, new_text_message
from a2a.types import Role, SendMessageRequest
from agntcy_app_sdk.semantic.a2a import ClientConfig
from common import BERLIN, run
from sdk_common import TOOLS, card_of, factory, transport_of


def request_of(text: str) -> SendMessageRequest:
    return SendMessageRequest(message=new_text_message(text, role=Role.ROLE_USER))


async def main(agents: list[str]) -> None:
    transport = transport_of("demo/agents/caller", BERLIN)
    client = await factory.a2a(ClientConfig(slim_transport=transport)).create(card_of(agents[0]))

    async for answer in client.send_message(request_of("Berlin")):
        print("request:", get_stream_response_text(answer))

    # Without a topic the channel has the name of the first agent, and draws that agent's calls while it is open.
    topic = f"demo/broadcasts/{uuid.uuid4()}"
    answers = await client.broadcast_message(request_of("everybody"), recipients=agents, broadcast_topic=topic)
    for text in sorted(get_message_text(answer.message) for answer in answers):
        print("broadcast:", text)

    async with await factory.mcp().create_client(topic=TOOLS, transport=transport) as calculator:
        result = await calculator.call_tool("add", {"a": 2, "b": 3})
        print("tool: 2 + 3 =", result.content[0].text)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("agents", nargs="+", help="the last part of each agent's name")
names = [f"demo/agents/{agent}" for agent in parser.parse_args().agents]
# One limit covers all three calls, since a wait can hang after a lost message.
run(asyncio.wait_for(main(names), timeout=120))
