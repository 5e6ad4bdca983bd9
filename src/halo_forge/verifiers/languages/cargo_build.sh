# Creates a package for the answer, and builds it. Its dependencies are the crates that the answer mentions and that are
# installed as Debian packages. They are built again for each answer, which may take a few seconds.
cargo=$0 rustc=$1 cc=$2 source=$3; shift 3
edition=2021
for flag; do  # cargo build has no flag for the edition, so rustc's goes into the manifest
    shift
    case $flag in --edition=*) edition=$(echo "$flag" | cut -d= -f2) ;; *) set -- "$@" "$flag" ;; esac
done
mkdir src .cargo; cp "$source" src/main.rs
printf '[source.crates-io]\nreplace-with = "system"\n[source.system]\ndirectory = "%s"\n' \
    /usr/share/cargo/registry >.cargo/config.toml
printf '[package]\nname = "program"\nversion = "0.0.0"\nedition = "%s"\n[dependencies]\n' "$edition" >Cargo.toml
for place in /usr/share/cargo/registry/*/; do
    [ -d "$place" ] || continue  # there are none
    crate=$(basename "$place" | sed -E 's/-[0-9]+[.].*$//'); name=$(echo "$crate" | tr - _)
    grep -qxF "$crate = \"*\"" Cargo.toml && continue  # several versions are installed; cargo takes the newest
    grep -qE "(^|[^A-Za-z0-9_])$name(::|;| as )" "$source" && echo "$crate = \"*\"" >>Cargo.toml
done
export CARGO_HOME=$PWD/.cargo CARGO_TARGET_DIR=target CARGO_BUILD_JOBS=2 RUSTC=$rustc
export RUSTFLAGS="--cap-lints=allow -C linker=$cc"
"$cargo" build --offline --quiet --color never "$@" && cp target/*/program program
