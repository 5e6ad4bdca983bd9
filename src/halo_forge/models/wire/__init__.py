"""Converts conversations and replies to and from the JSON of the chat APIs, with one module for each API.

Nothing is sent here. An API may require fields of a reply, such as signed thinking, in the next request. These fields
are called the echo, and are kept in `halo_forge.models.messages.Message.echo`. Each module ignores other APIs' echoes.
"""
