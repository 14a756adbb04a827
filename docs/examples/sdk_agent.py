"""An agent on agntcy-app-sdk in Paris that greets whoever calls it."""

import argparse

from a2a.helpers import new_text_message
from a2a.server.agent_execution import AgentExecutor, RequestContext
from a2a.server.events import EventQueue
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.tasks import InMemoryTaskStore
from agntcy_app_sdk.semantic.a2a import A2AServerConfig
from common import run
from sdk_common import card_of, serve


class Greeter(AgentExecutor):
    def __init__(self, agent: str) -> None:
        self.agent = agent

    async def execute(self, context: RequestContext, queue: EventQueue) -> None:
        await queue.enqueue_event(new_text_message(f"{self.agent} greets {context.get_user_input()}"))

    async def cancel(self, context: RequestContext, queue: EventQueue) -> None:
        pass


async def main(agent: str) -> None:
    name = f"demo/agents/{agent}"
    card = card_of(name)
    requests = DefaultRequestHandler(Greeter(agent), InMemoryTaskStore(), card)
    await serve(name, A2AServerConfig(agent_card=card, request_handler=requests))


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("agent", help="the last part of its name")
run(main(parser.parse_args().agent))
