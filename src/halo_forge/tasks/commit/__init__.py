"""The task of re-implementing a commit of a repository, judged by that commit's tests (docs/reference/from-repo.md).

`task` implements the interface, and `verifier` has what differs from judging any other project. `installed_packages`
mounts the user's installed dependencies.
"""
