# Installs a commit from the git pack in $TMPDIR, and returns the archives that unpack.sh reads. Runs after enter.sh.
set -o pipefail
result=$1       # the file for a tar archive of the three archives, or for the URLs that a failed build asked for
commit=$2
tag=$3          # the last tag before the commit; may be empty
pre_install=$4  # commands of the recipe
install=$5
python=$6       # the interpreter of a built environment; empty with --python
minor=$7        # its version, such as 3.9
flags=$8        # that override those of every call of a compiler; may be empty

# Makes the current directory a repository that has only the commit $1, whose pack is in the directory $2.
check_out() {
    GIT_DEFAULT_HASH=sha1 git init --quiet --template= && git symbolic-ref HEAD refs/heads/main &&
        cp "$2"/pack-* .git/objects/pack && echo "$1" >.git/shallow &&
        git -c core.logAllRefUpdates=false reset --quiet --hard "$1"
}
check_out "$commit" "$TMPDIR" || exit
[ -z "$tag" ] || git tag "$tag"
while read -r pinned path; do
    (cd "./$path" && check_out "$pinned" "$TMPDIR/submodules/$pinned") || exit
done <../submodules/list

# Make the layer: a virtual environment on top of the built one, which is read-only.
site=../env/lib/python$minor/site-packages
mkdir -p ../env/bin || exit
if [ -n "$python" ]; then
    mkdir -p "$site"
    printf 'home = %s\ninclude-system-site-packages = true\n' "${python%/*}" >../env/pyvenv.cfg
    for name in python python3 "python$minor"; do ln -s "$python" "../env/bin/$name"; done
    # The built environment's own pip would not install into the layer.
    for name in pip pip3 "pip$minor"; do
        printf '#!/bin/sh\nexec "${0%%/*}/python" -m pip "$@"\n' >"../env/bin/$name" && chmod +x "../env/bin/$name" || exit
    done
    cp ../stored_downloads.py "$site" && echo 'import stored_downloads' >"$site/stored_downloads.pth" || exit
fi

# The official images have GCC 11. Since GCC 14, old C needs these flags, and the default standards are newer.
as_in_gcc_11() {
    [ "$("$1" -dM -E - </dev/null | sed -n 's/^#define __GNUC__ //p')" -ge 14 ] || return 0
    case $1 in
        *++) echo -std=gnu++17 ;;
        *) echo -std=gnu17 -Wno-error={implicit-int,implicit-function-declaration,int-conversion} \
            -Wno-error={incompatible-pointer-types,return-mismatch,declaration-missing-parameter-type} ;;
    esac
}

# A build's own flags come after CFLAGS, so only a wrapper can override them. It is cached with the layer, and so looks
# for the compiler on the rest of the PATH each time.
for name in cc c++ gcc g++; do
    command -v $name >/dev/null || continue
    defaults=$(as_in_gcc_11 $name)
    printf '#!/bin/sh\nPATH=${PATH#*"${0%%/*}":}\nexec %s %s "$@" %s\n' $name "$defaults" "$flags" >../env/bin/$name &&
        chmod +x ../env/bin/$name || exit
done

# Install. Changes to tracked files are committed, so that they are no part of an answer's patch.
bash -c "$pre_install" </dev/null
git commit --quiet --all --allow-empty --message SWE-bench || exit
SWE_DOWNLOADS=$TMPDIR/downloads bash -c "$install" </dev/null 2>&1 || {
    status=$?
    cat ../lacking >>"$result" 2>/dev/null
    exit $status
}
rm -f "$site"/{,__pycache__/}stored_downloads.*
git diff --quiet --ignore-submodules || git commit --quiet --all --amend --no-edit || exit

# The files keep their dates in the archive. So stored bytecode fits them, and a build sees only an answer's as new.
rm -f .git/index && tar -cf ../git.tar .git && cd .. || exit
tar --anchored --exclude=testbed/.git --no-anchored --exclude=__pycache__ -cf - testbed | gzip -1 >files.tar.gz || exit

# The layer may be unpacked in another directory, so its text files get placeholders for the paths of this run.
grep -rIlFZ "$TMPDIR/" env >moved
xargs -0r sed -i "s|$TESTBED|@TESTBED@|g; s|$TMPDIR/env|@LAYER@|g" <moved
mv moved env && tar -cf - env | gzip -1 >layer.tar.gz && tar -cf - git.tar files.tar.gz layer.tar.gz >>"$result"
