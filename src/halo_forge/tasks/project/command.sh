# Unpacks the project on standard input, builds it and tests it. halo_forge.tasks.project.command runs it.
#
# The result has a line with the project's path, then "built" if the build succeeded, then each report after a NUL.
# The exit status is that of the last command of the project.
result=$1
build=$2
test=$3
project_directory=$4
max_report_bytes=$5

export REPORT="$PWD/report"
mkdir "$project_directory" && cd "$project_directory" && tar -xof - || exit
exec </dev/null
printf '%s\n' "$PWD" >>"$result"

/bin/sh -c "$build" || exit
printf built >>"$result"

/bin/sh -c "$test"
status=$?

# The tests may write one report, or a directory of them.
for file in "$REPORT" "$REPORT"/*; do
    if [ -f "$file" ]; then printf '\0'; cat "$file"; fi
done | head -c "$max_report_bytes" >>"$result"
exit $status
