"""An agent in Paris that answers every message of every session."""

import asyncio
import contextlib
import traceback

import slim_bindings as slim
from common import PARIS, connect, in_time, messages, run


def answer(question: str) -> str:
    """Put your own agent here."""
    return question.replace("ping", "pong")


def answer_or_error(question: bytes) -> str:
    """Without a reply, the caller would only see a timeout."""
    try:
        return answer(question.decode())
    except Exception:  # noqa: BLE001 (any fault of the agent)
        traceback.print_exc()
        return "The agent has failed"


async def serve(session: slim.Session) -> None:
    async for question in messages(session):
        # A thread keeps a slow answer from blocking the event loop.
        reply = await asyncio.to_thread(answer_or_error, question)
        with contextlib.suppress(TimeoutError, slim.SlimError):  # The caller may be gone, or may ask again.
            await in_time(session.publish_and_wait_async(reply.encode(), None, None))


async def main() -> None:
    app, _ = await connect("demo/chat/pong", PARIS)
    sessions: set[asyncio.Task[None]] = set()  # The loop itself holds its tasks only weakly.
    while True:
        task = asyncio.create_task(serve(await app.listen_for_session_async(None)))
        sessions.add(task)
        task.add_done_callback(sessions.discard)


run(main())
