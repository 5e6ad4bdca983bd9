"""Sandboxes that run untrusted, model-written programs. `base` has the protocol, and `registry` opens one.

A *job* is one run of a command, with all the processes that it starts. The *host* is the halo-forge process, outside
the sandbox. Everything here runs on the host, except most of `zygote` and the helper programs `reset` and `sweep`.
"""

OFFERED = """
    base bubblewrap cgroups disturbances environment proc registry resident visible workspace workspace.arguments
    workspace.files workspace.shell zygote.archive zygote.syscalls
"""
