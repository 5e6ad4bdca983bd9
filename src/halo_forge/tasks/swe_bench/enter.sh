# Makes the directory of an instance's tree, enters it, and activates the layer in $TMPDIR/env.
# Other scripts are appended to this one. So they start in the tree, and the files that they are given are in $TMPDIR.
mkdir -p "$TMPDIR/testbed" && cd "$TMPDIR/testbed" || exit
export TESTBED="$PWD" SWE_LAYER="$TMPDIR/env" PATH="$TMPDIR/env/bin:$PATH"

# Nothing can be installed into the environment of --python, so the tree goes on the module path.
[ -z "$IMPORT_FROM_TREE" ] || export PYTHONPATH="$PWD:$PWD/src"
