# Functions that make installed packages usable in the sandbox. halo_forge.dependencies.installed appends the calls.
# They run in the project's directory. The packages and $PREBUILT are read-only, so tools get writable places beside them.

# Makes $2 a real directory with a link to each package in $1, because vitest writes into node_modules.
link_node_modules() (
    mkdir -p "$2" || exit
    # pnpm's links and those to a monorepo's own packages are relative. Copies of them lead into this tree.
    find "$1" -mindepth 1 -maxdepth 1 -type l -exec cp -Pf -t "$2" {} + || exit
    find "$1" -mindepth 1 -maxdepth 1 ! -type l ! -name '@*' ! -name '.vite*' ! -name .cache ! -name .tmp \
        -exec ln -sf -t "$2" {} + || exit
    for scope in "$1"/@*; do
        if [ -d "$scope" ] && [ ! -L "$scope" ]; then link_node_modules "$scope" "$2/${scope##*/}" || exit; fi
    done
)

# $1 is the module cache, if there is one.
link_go() (
    mkdir -p "$HOME/.config/go" "$HOME/.cache" || exit
    printf '%s\n' GOPROXY=off GOSUMDB=off GOTOOLCHAIN=local GOFLAGS=-vet=off ${1:+"GOMODCACHE=$1"} \
        >"$HOME/.config/go/env"
    [ -d "${PREBUILT-}/go-build" ] || exit 0
    # go writes new files beside the links. trim.txt postpones its clean-up.
    cp -rs "$PREBUILT/go-build" "$HOME/.cache" && rm -f "$HOME/.cache/go-build/trim.txt" || exit
    date +%s >"$HOME/.cache/go-build/trim.txt"
)

# The arguments are the packages that the project imports.
prebuild_go() {
    # Some of them exist only for other systems.
    go list -e -f '{{if not .Incomplete}}{{.ImportPath}}{{end}}' testing testing/internal/testdeps "$@" | xargs go build
    cp -r "$HOME/.cache/go-build" "$PREBUILT"
}

# $1 is the text of the user's settings for registries. The other arguments are directories of cargo's home.
link_cargo() (
    mkdir -p "$HOME/.cargo" || exit
    printf '%s\n' 'net.offline = true' 'build.target-dir = "target"' 'build.incremental = false' \
        'profile.dev.debug = false' "$1" >"$HOME/.cargo/config.toml"
    shift
    for directory; do ln -s "$directory" "$HOME/.cargo" || exit; done
    if [ -d "${PREBUILT-}/target" ]; then
        # The copies are older than any file of the tree, so cargo compiles the project's own crates again.
        cp -r "$PREBUILT/target" "$HOME" && find "$HOME/target" -exec touch -d @1000000000 {} + || exit
    fi
    # An old lock file may name versions that the user no longer has. cargo then takes those in the cache.
    if [ -f Cargo.lock ] && ! cargo tree >/dev/null 2>&1; then rm Cargo.lock; fi
)

# The project's sources are empty here, so only its dependencies are compiled.
prebuild_cargo() {
    cargo test --workspace --tests --no-run
    mkdir -p "$HOME/target" && cp -r "$HOME/target" "$PREBUILT"
}
