# Builds a project on top of an earlier build. halo_forge.data.from_repo.commits.runners.incremental runs it.
#
#   $1  the file for the result, which is a tar archive of the project's directory
#   $2  such an archive of the earlier build, if there is one
#   $3  the command that removes the sources which are gone
#   $4  the command that builds
#
# Standard input is a tar archive of the sources that differ. The exit status is 1 if the build fails, and 2 if there
# is no result.
mkdir project && cd project || exit 2
if [ -f "../$2" ]; then tar -xof "../$2" || exit 2; fi
/bin/sh -c "$3" || exit 2
tar --touch -xof - || exit 2 # with the present time, so that they are newer than all that was built

/bin/sh -c "$4" </dev/null >/dev/null 2>&1
status=$?
tar --format=posix -cf - . >>"$1" || exit 2 # this format keeps fractions of a second
[ $status = 0 ]
