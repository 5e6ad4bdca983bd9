# Builds the directory that `fast_linking` in c.py describes. Arguments: COMPILER SOURCE OMITTED_LIBRARY...
fail='echo "$0" >&2; exit 1'  # a function that ends all would need braces, which are marks here
compiler=$0 source=$1; shift; umask 022
ld=$(command -v "$("$compiler" -print-prog-name=ld)")
"$compiler" -v 2>&1 | grep -q '^gcc version' || exec sh -c "$fail" 'it is not GNU C'
"$ld" --version | grep -q '^GNU ld ' || exec sh -c "$fail" 'its linker is not GNU ld'
sysroot=$(realpath "$("$compiler" -print-sysroot)/")
mkdir linking
for name in libc.so libm.so; do
    found=$("$compiler" -print-file-name=$name)
    grep -q '^/[*] GNU ld script' "$found" || continue
    sed -E 's/AS_NEEDED *[(][^)]*[)]//g' "$found" >linking/$name
    # The linker looks for a script's files in the sysroot only if the script is in it too, or if they start with =.
    case $(realpath "$found") in "$sysroot"/*) sed -i -E '/^(GROUP|INPUT)/ s| /| =/|g' linking/$name ;; esac
done
for name; do echo '/* GNU ld script: nothing */' >linking/$name.so; done
ln -s "$ld" linking/collect2
"$compiler" -o plain "$source" -lm && "$compiler" -fno-use-linker-plugin "-B$PWD/linking/" -o quick "$source" -lm &&
    [ "$(cksum <plain)" = "$(cksum <quick)" ] || exec sh -c "$fail" 'it links in another way'
