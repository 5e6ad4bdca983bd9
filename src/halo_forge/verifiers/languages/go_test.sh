# Builds the program that runs the tests. Arguments: GO ANSWER ARGUMENTS_OF_GO_TEST...
#
# go test also runs vet, which objects to more with each version, such as t.Errorf(message) since Go 1.24. An objection
# to the tests says nothing about the answer, so a failure that is not in the answer is tried again without vet.
go=$0 answer=$1
shift

"$go" test -c "$@" 2>messages
status=$?

if [ $status -ne 0 ] && ! grep -qF "$answer:" messages; then
    exec "$go" test -c -vet=off "$@"
fi
cat messages >&2
exit $status
