# Installs a commit from the git pack in $TMPDIR, and returns the archives that unpack.sh reads. Runs after enter.sh.
set -o pipefail
result=$1       # the file for a tar archive of the three archives
commit=$2
tag=$3          # the last tag before the commit; may be empty
pre_install=$4  # commands of the recipe
install=$5
python=$6       # the interpreter of a built environment; empty with --python
minor=$7        # its version, such as 3.9

# Make a repository that has only this commit.
GIT_DEFAULT_HASH=sha1 git init --quiet --template= && git symbolic-ref HEAD refs/heads/main && cp "$TMPDIR"/pack-* .git/objects/pack || exit
echo "$commit" >.git/shallow && git -c core.logAllRefUpdates=false reset --quiet --hard "$commit" || exit
[ -z "$tag" ] || git tag "$tag"

# Make the layer: a virtual environment on top of the built one, which is read-only.
mkdir -p ../env/bin || exit
if [ -n "$python" ]; then
    mkdir -p "../env/lib/python$minor/site-packages"
    printf 'home = %s\ninclude-system-site-packages = true\n' "${python%/*}" >../env/pyvenv.cfg
    for name in python python3 "python$minor"; do ln -s "$python" "../env/bin/$name"; done
fi

# Install. Changes to tracked files are committed, so that they are no part of an answer's patch.
bash -c "$pre_install" </dev/null
git commit --quiet --all --allow-empty --message SWE-bench || exit
bash -c "$install" </dev/null 2>&1 || exit
git diff --quiet || git commit --quiet --all --amend --no-edit || exit

# The files keep their dates in the archive. So stored bytecode fits them, and a build sees only an answer's as new.
rm -f .git/index && tar -cf ../git.tar .git && cd .. || exit
tar --anchored --exclude=testbed/.git --no-anchored --exclude=__pycache__ -cf - testbed | gzip -1 >files.tar.gz || exit

# The layer may be unpacked in another directory, so its text files get placeholders for the paths of this run.
grep -rIlFZ "$TMPDIR/" env >moved
xargs -0r sed -i "s|$TESTBED|@TESTBED@|g; s|$TMPDIR/env|@LAYER@|g" <moved
mv moved env && tar -cf - env | gzip -1 >layer.tar.gz && tar -cf - git.tar files.tar.gz layer.tar.gz >>"$result"
