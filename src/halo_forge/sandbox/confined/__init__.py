"""The sandbox without namespaces, for containers and other machines on which bubblewrap can't run.

Every command runs in a fork of a prestarted process (a zygote), behind three layers of protection:

1. A seccomp filter (`calls`) stops every system call that names a file, an address or another process. The zygote
   checks it and makes it on the program's behalf (`halo_forge.sandbox.zygote.monitor`). So a program sees the same
   files as in the strict sandbox (`mounts`), its own processes and its own servers.
2. Landlock, if the kernel has it, confines the zygote and its forks to those files.
3. If root starts halo-forge, each zygote has a user id of its own.

The first layer and at least one of the others are required. docs/reference/sandbox.md lists what differs from the
strict sandbox.

Limits: the monitor's CPU time counts towards the program's. A signal handler without ``SA_RESTART`` can interrupt the
calls that it checks. A workspace's real path shows in /proc/self/maps and in the address of a Unix socket. If all of
halo-forge's processes are killed at once, a sleeping child may survive, but it cannot open or execute anything.
"""
