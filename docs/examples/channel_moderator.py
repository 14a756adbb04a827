"""A moderator in Berlin that opens a channel with MLS, invites members and speaks to them."""

import argparse
from datetime import timedelta
from functools import partial

import slim_bindings as slim
from common import BERLIN, connect, first_call, in_time, name_of, run


async def main(members: list[slim.Name], speech: list[str]) -> None:
    app, connection = await connect("demo/members/moderator", BERLIN)
    config = slim.SessionConfig(
        session_type=slim.SessionType.GROUP,
        # With retries, the channel loses no message when its routes move to another hub.
        max_retries=10,
        interval=timedelta(seconds=1),
        metadata={},
        # With MLS, a site that has left cannot read the messages that still reach it.
        mls_settings=slim.MlsSettings(header_integrity_validation_percent=100, max_seen_control_message_ids_size=None),
    )

    channel = await in_time(app.create_session_and_wait_async(config, name_of("demo/channels/news")))
    for member in members:
        await in_time(app.set_route_async(member, connection))
        await first_call(partial(channel.invite_and_wait_async, member))

    for text in speech:
        # One message is under way at a time, so no queue fills. The wait also succeeds if the retries run out.
        await in_time(channel.publish_and_wait_async(text.encode(), None, None))

    try:
        for member in members:
            await in_time(channel.remove_and_wait_async(member))
    finally:  # The moderator leaves last.
        await app.delete_session_async(channel)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("members", nargs="+", help="the last part of each member's name")
parser.add_argument("--say", nargs="+", default=["welcome", "goodbye"], help="the messages")
options = parser.parse_args()
run(main([name_of(f"demo/members/{member}") for member in options.members], options.say))
