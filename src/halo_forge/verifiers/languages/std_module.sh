# Provides the modules std and std.compat in gcm.cache, where g++ looks for them, and then runs the compile, if any.
# Arguments: COMPILER PREBUILT_DIRECTORY FLAGS ARGUMENT..., where FLAGS is one word that is quoted for a shell.
compiler=$0 prebuilt=$1 flags=$2; shift 3

if [ -d "$prebuilt" ]; then
    ln -s "$prebuilt" gcm.cache
else
    eval "\"\$compiler\" $flags -fsearch-include-path -c bits/std.cc bits/std.compat.cc" || exit
    mv std.o std.compat.o gcm.cache
fi
[ $# = 0 ] || exec "$compiler" "$@" gcm.cache/std.o gcm.cache/std.compat.o
