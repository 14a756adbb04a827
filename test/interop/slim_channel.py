"""A member of a channel with MLS, driven as driven.py says.

  ID create CHANNEL   open the channel, as its moderator
  ID invite MEMBER    add a member; remove takes it out
  ID say WORD         send the word, and wait until all members have acknowledged it
  ID close            end the channel

It accepts every invitation. Its events are "joined", "message" and "left".
"""

import asyncio
from datetime import timedelta

import slim_bindings as slim
from driven import Attachment, attach, name_of, obey, report


class Member:
    session: slim.Session

    def __init__(self, own: Attachment) -> None:
        self.own = own
        # The loop itself holds its tasks weakly.
        self.readers: list[asyncio.Task[None]] = []

    def join(self, session: slim.Session) -> None:
        self.session = session
        report("joined", text="plain" if session.config().mls_settings is None else "MLS")
        self.readers.append(asyncio.create_task(self.read(session)))

    async def accept(self) -> None:
        while True:
            self.join(await self.own.app.listen_for_session_async(None))

    async def read(self, session: slim.Session) -> None:
        try:
            while True:
                message = await session.get_message_async(None)
                report("message", text=message.payload.decode())
        except slim.SlimError as error:
            report("left", error=repr(error))

    async def create(self, channel: str) -> None:
        config = slim.SessionConfig(
            session_type=slim.SessionType.GROUP,
            max_retries=10,
            interval=timedelta(seconds=1),
            metadata={},
            mls_settings=slim.MlsSettings(
                header_integrity_validation_percent=100, max_seen_control_message_ids_size=None
            ),
        )
        self.join(await self.own.app.create_session_and_wait_async(config, name_of(channel)))

    async def invite(self, member: str) -> None:
        await self.own.app.set_route_async(name_of(member), self.own.connection)
        await self.session.invite_and_wait_async(name_of(member))

    async def remove(self, member: str) -> None:
        await self.session.remove_and_wait_async(name_of(member))

    async def say(self, word: str) -> None:
        await self.session.publish_and_wait_async(word.encode(), None, None)

    async def close(self) -> None:
        await self.own.app.delete_session_and_wait_async(self.session)


async def main() -> None:
    own = await attach()
    member = Member(own)
    verbs = (member.create, member.invite, member.remove, member.say, member.close)
    await asyncio.gather(member.accept(), obey(own, {verb.__name__: verb for verb in verbs}))


asyncio.run(main())
