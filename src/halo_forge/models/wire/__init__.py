"""The forms in which chat APIs take a conversation and return a reply, with one module for each API.

These modules only map data. Nothing is sent here, and nothing depends on a server's errors. Each API keeps what it
wants back in `halo_forge.models.messages.Message.echo`, and ignores what another API has put there.
"""
