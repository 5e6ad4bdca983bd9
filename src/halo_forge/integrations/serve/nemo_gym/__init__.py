"""What NeMo Gym needs besides the sessions of `halo_forge.integrations.serve.sessions`.

`folder` writes the files through which NeMo Gym's command line finds this server. One of them is `relay`, which runs
in NeMo Gym's own Python and is never imported here. `bodies` handles the requests of clients that need no relay.
"""
