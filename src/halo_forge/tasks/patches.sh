# Lists or compares the changes of a workspace with git. halo_forge.tasks.patches runs it in the sandbox.
#
#   $1  the file for the result
#   $2  "list" or "diff"
#
# In $TMPDIR, start.tar has the tree before the changes: a git directory whose HEAD it is, or plain files. changes.tar
# has the new files. The lists `deleted` and `written` have one path after the other, each ended by NUL.
result=$1

# Loading a locale is most of the file system calls of a short git command, and those are slow in the confined sandbox.
git() { LC_ALL=C command git -c core.protectNTFS=false "$@"; }

mkdir "$TMPDIR/start" "$TMPDIR/work" && cd "$TMPDIR/start" && tar -xof ../start.tar || exit

# No attribute may run a filter or refuse a file. Plain files also keep their line ends, as when they are judged.
attributes='* -ident -filter -working-tree-encoding !diff'
if [ -d .git ]; then
    mkdir -p .git/info && echo "$attributes" >.git/info/attributes && git read-tree HEAD || exit
else
    GIT_DEFAULT_HASH=sha1 git init --quiet --template= || exit
    mkdir .git/info && echo "$attributes -text" >.git/info/attributes && git add --all --force || exit
fi
start=$(git write-tree) || exit

export GIT_DIR="$PWD/.git" GIT_WORK_TREE="$TMPDIR/work"
cd "$GIT_WORK_TREE" || exit

if [ "$2" = list ]; then
    # The result has the tracked paths, an empty path, and the ignored paths.
    git ls-files -z >>"$result" && printf '\0' >>"$result" || exit
    git ls-files -z -- .gitignore '*/.gitignore' | git checkout-index -z --stdin || exit
    printf started
    xargs -0r rm -f -- <../deleted
    tar -xof ../changes.tar --recursive-unlink --unlink-first
    git check-ignore --no-index -z --stdin <../written >>"$result"
else
    printf started
    tar -xof ../changes.tar || exit
    git update-index --force-remove -z --stdin <../deleted || exit
    git update-index --add --replace -z --stdin <../written || exit
    git diff --cached --binary --no-renames "$start" >>"$result"
fi
