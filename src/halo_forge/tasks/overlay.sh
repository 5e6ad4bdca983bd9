# Removes and adds files in a new workspace. halo_forge.tasks.shell runs it in the tree.
#
#   $@  an option --exclude=PATTERN for each pattern of the files to remove
#
# Standard input is a tar archive of the files to add. The output has the removed paths, each ended by NUL.
set -e -o pipefail
export LC_ALL=C

if [ $# != 0 ]; then
    git ls-files -z --cached --ignored "$@" >.git/removed
    xargs -0r git --literal-pathspecs rm -qf -- <.git/removed >&2
    cat .git/removed && rm .git/removed
fi
tar -xovf - --quoting-style=literal | tr '\n' '\0' | git update-index --add --replace -z --stdin

# As a part of the last commit, the files look like the repository's own, and survive `git stash` and `git clean`.
GIT_COMMITTER_DATE=$(git log -1 --format=%cI) git -c user.name=agent -c user.email=agent@localhost \
    -c maintenance.auto=false commit -q --amend --no-edit --allow-empty --no-verify >&2
git reflog expire --expire=now --all
