# Makes the files of a new workspace a git repository with one commit. halo_forge.tasks.workspaces runs it there.

export LC_ALL=C  # as in patches.sh, git starts sooner without a locale

# With fixed dates, the commit has the same hash in every episode.
export GIT_AUTHOR_DATE='2020-01-01T00:00:00Z' GIT_COMMITTER_DATE='2020-01-01T00:00:00Z'
GIT_DEFAULT_HASH=sha1 git init -q --template= &&
    printf '[user]\n\tname = agent\n\temail = agent@localhost\n[gc]\n\tauto = 0\n' >>.git/config &&
    git add -Af &&
    git -c maintenance.auto=false commit -q --allow-empty -m 'Start the task'
