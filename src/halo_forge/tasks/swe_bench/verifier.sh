# Writes an answer's changes into the tree, and runs the instance's eval.sh. Runs after enter.sh and unpack.sh.
#
#   $1  the file for the result: a line for each stage that was reached, and then the bytecode
#   $2  not empty if the bytecode that the tests leave is wanted, as a tar archive
exec 8>>"$1"
keeps_bytecode=$2
echo unpacked >&8

xargs -0r rm -f -- <"$TMPDIR/deleted" || exit
tar -xof "$TMPDIR/changes.tar" --recursive-unlink --unlink-first --warning=no-timestamp || exit
echo changed >&8

# eval.sh sends only the log of the tests to descriptor 9, so stdout has nothing else. It reports the stage "ended".
bash "$TMPDIR/eval.sh" 9>&1 >&2 </dev/null
[ -n "$keeps_bytecode" ] && cd .. && find testbed -path '*/__pycache__/*.pyc' -print0 | tar --null -T - -cf - >&8
