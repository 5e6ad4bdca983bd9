# Finishes the workspace in which an agent works on an instance. Runs in the tree, after unpack.sh.
rm -f "$TMPDIR"/{git.tar,files.tar.gz,layer.tar.gz}

# The new index has no file dates yet. Without them, git would have to read every file to see what has changed.
git update-index -q --refresh
git config gc.auto 0
