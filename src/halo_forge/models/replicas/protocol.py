"""The messages between the engine and the process of a replica.

A replica first gets an `EngineRequest`, and answers with the engine's description, placement and capabilities. Each
`START` then calls `Engine.reply`. The replica asks for the `NEXT` request whenever its engine has room, so work never
waits at a busy one. It sends each `Reply`, and then `END` or an error. A warning is a log record, and may come at
any time. So may the `Changes` of its running answers.
"""

START, STOP, EXIT = "start", "stop", "exit"  # from the parent, which answers `NEXT` with a request or ``None``
NEXT, END = "next", "end"
