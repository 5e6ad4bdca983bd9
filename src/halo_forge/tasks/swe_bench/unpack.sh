# Makes a fresh tree in the current directory, and its layer in $TMPDIR/env, from the archives that install.sh stored.

# The sandbox may have unpacked the files already. Bytecode may follow them as a second archive, which -i reads too.
[ ! -f "$TMPDIR/files.tar.gz" ] || tar -xozif "$TMPDIR/files.tar.gz" --strip-components=1 || exit
tar -xof "$TMPDIR/git.tar" && git read-tree HEAD && tar -xozf "$TMPDIR/layer.tar.gz" -C "$TMPDIR" || exit

# The files that env/moved lists have placeholders for the paths of the tree and the layer.
(cd "$TMPDIR" && xargs -0r sed -i "s|@TESTBED@|$OLDPWD|g; s|@LAYER@|$TMPDIR/env|g" <env/moved) || exit
