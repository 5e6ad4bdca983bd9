# Applies a patch to some files of a project. halo_forge.tasks.project.applying runs it in the sandbox.
#
#   $1     the file for the result, which is a tar archive of the patched files
#   $2 …   further options of `git apply`
#
# Standard input is a tar archive with the files below old/, and with the file `patch`.
result=$1
shift

# As in patches.sh, git starts sooner without a locale.
git() { LC_ALL=C command git -c core.protectNTFS=false "$@"; }

tar -xof - && mkdir -p old || exit
GIT_DEFAULT_HASH=sha1 git init --quiet --bare --template= repository && mkdir repository/info || exit
export GIT_DIR="$PWD/repository" GIT_WORK_TREE=.

# git must not convert any content, whatever the project's .gitattributes say.
echo '* -text -ident -filter -working-tree-encoding !diff' >repository/info/attributes
cd old || exit

printf started
git apply --whitespace=nowarn "$@" ../patch && tar -cf - . >>"$result"
