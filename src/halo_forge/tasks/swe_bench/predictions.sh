# Applies $TMPDIR/patch to the commit in $TMPDIR/git.tar, and returns what changed. Runs after enter.sh.
#
#   $1  the file for the result: a tar archive with the list `deleted`, and the changed files below new/ and old/
result=$1
patch=$TMPDIR/patch
not_applied=65  # the exit status that blames the patch; _NOT_APPLIED in predictions.py

clean() { git checkout --quiet -- .; git clean --quiet -fd; true; }
changed() { git diff --cached --name-only --no-renames --ignore-submodules -z "$@"; }

tar -xof "$TMPDIR/git.tar" && git read-tree HEAD && git config core.protectNTFS false || exit

# The first attempt needs no tree. The others are the official ones, in their order.
if ! git apply --cached "$patch"; then
    command -v patch >/dev/null || { echo 'the program patch is not installed' >&2; exit 1; }
    git reset --quiet --hard || exit
    {
        git apply "$patch" ||
            git apply --3way "$patch" ||
            { clean && git apply --reject "$patch"; } ||
            { clean && patch --batch --forward --fuzz=5 --no-backup-if-mismatch -p1 -i "$patch"; } ||
            git apply --check --reverse "$patch"
    } &>/dev/null </dev/null || exit $not_applied
    git add --all --force || exit $not_applied
fi

# The index now has the patched tree. Take the new files from it, then reset it and take their earlier versions.
mkdir -p ../out/new ../out/old && changed --diff-filter=D >../out/deleted || exit
changed --diff-filter=DMT >../before || exit
changed --diff-filter=d | git checkout-index -z --stdin --prefix=../out/new/ || exit $not_applied
git read-tree HEAD && git checkout-index -z --stdin --prefix=../out/old/ <../before || exit $not_applied
tar -C ../out -cf - deleted new old >>"$result"
