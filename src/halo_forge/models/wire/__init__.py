"""Converts conversations and replies to and from the JSON of the chat APIs, with one module for each API.

Nothing is sent here. An API may require fields of a reply, such as signed thinking, in the next request. Its module
keeps them in `halo_forge.models.messages.Message.echo`, and ignores what another API has put there.
"""
