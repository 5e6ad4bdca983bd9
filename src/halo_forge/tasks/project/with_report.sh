# Runs a test command that writes no report, and makes one. halo_forge.tasks.project.command provides this file.
#
#   $1  the command
#
# pytest and unittest, which is also Django's runner, are made to write a report however the command starts them. For
# any other runner, the report is what the command prints. A report that the command writes after all stays.
helpers=${0%/*}
found=$(mktemp -d) || exit

PYTHONPATH="$helpers${PYTHONPATH:+:$PYTHONPATH}" UNITTEST_REPORT="$found/unittest" \
    PYTEST_ADDOPTS="${PYTEST_ADDOPTS-} --continue-on-collection-errors --junitxml=$found/pytest" \
    /bin/sh -c "$1" >"$found.output" 2>&1
status=$?
cat "$found.output"

if [ -e "$REPORT" ]; then
    exit $status
elif [ -s "$found/pytest" ]; then
    mv "$found/pytest" "$REPORT"
elif [ -s "$found/unittest" ]; then
    mv "$found/unittest" "$REPORT"
else
    mv "$found.output" "$REPORT"
fi
exit $status
