# Functions that make installed packages usable in the sandbox. halo_forge.tasks.dependencies.installed appends the calls.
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

# pnpm would download the version of itself that the project names, and install packages before a script.
link_package_managers() {
    printf '%s\n' manage-package-manager-versions=false package-manager-strict=false verify-deps-before-run=false \
        loglevel=error update-notifier=false >"$HOME/.npmrc"
    # Since version 11, pnpm reads only its registries there.
    mkdir -p "$HOME/.config/pnpm" || return
    printf '%s\n' 'verifyDepsBeforeRun: false' 'pmOnFail: ignore' 'updateNotifier: false' >"$HOME/.config/pnpm/config.yaml"
}

# $1 is the module cache, if there is one.
link_go() (
    mkdir -p "$HOME/.config/go" "$HOME/.cache" || exit
    printf '%s\n' GOPROXY=off GOSUMDB=off GOTOOLCHAIN=local GOFLAGS=-vet=off ${1:+"GOMODCACHE=$1"} \
        >"$HOME/.config/go/env"
    [ -d "${PREBUILT-}/go-build" ] || exit 0
    # go writes new files beside the links. trim.txt postpones its clean-up.
    cp -rs "$PREBUILT/go-build" "$HOME/.cache" && rm -f "$HOME/.cache/go-build/trim.txt" || exit
    date +%s >"$HOME/.cache/go-build/trim.txt"
    # An old go.mod may name versions that the user no longer has. Those of the newest commit then take their place.
    [ -d "$PREBUILT/manifests" ] || exit 0
    find "$PREBUILT/manifests" -name go.mod -printf '%P\n' | while read -r manifest; do
        module=$(dirname "$manifest")
        if [ -f "$manifest" ] && ! cmp -s "$manifest" "$PREBUILT/manifests/$manifest" && lacks_modules "$module"; then
            cp "$PREBUILT/manifests/$module"/go.* "$module" || exit
        fi
    done
)

# Go has many messages for this: it may also fail to unpack a module into the cache, which is read-only.
lacks_modules() {
    ! (cd "$1" && go list -deps -test ./... >/dev/null 2>&1)
}

# The arguments are the packages that the project imports.
prebuild_go() {
    cp -r . "$PREBUILT/manifests"
    find . -name go.mod | while read -r manifest; do
        # Some packages exist only for other systems, or for another module.
        (cd "$(dirname "$manifest")" &&
            go list -e -f '{{if not .Incomplete}}{{.ImportPath}}{{end}}' testing testing/internal/testdeps "$@" |
            xargs go build)
    done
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
)

# Leaves out these directories of registry/src, so that cargo unpacks their archives into a writable place.
unpack_again() (
    registry=$(readlink "$HOME/.cargo/registry") && cd "$HOME/.cargo" && rm registry && mkdir registry || exit
    ln -s "$registry/index" "$registry/cache" registry || exit
    for index in "$registry"/src/*; do
        mkdir -p "registry/src/${index##*/}" || exit
        find "$index" -mindepth 1 -maxdepth 1 -exec ln -s -t "registry/src/${index##*/}" {} + || exit
    done
    cd registry/src && rm -f -- "$@"
)

# An old lock file may name versions that the user no longer has. cargo then takes those in the cache.
check_cargo_lock() {
    if [ -f Cargo.lock ] && ! cargo tree >/dev/null 2>&1; then rm Cargo.lock; fi
}

# The project's sources are empty here, so only its dependencies are compiled.
prebuild_cargo() {
    cargo test --workspace --tests --no-run
    mkdir -p "$HOME/target" && cp -r "$HOME/target" "$PREBUILT"
}

# $1 is the text of the settings. The script mvn reads .mavenrc, which may change its arguments.
link_maven() {
    mkdir -p "$HOME/.m2" && printf '%s\n' "$1" >"$HOME/.m2/settings.xml" || return
    cat >"$HOME/.mavenrc" <<'END'
MAVEN_OPTS="-Duser.home=$HOME -Xss16m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"
# The local repository is read-only, and its files count from whichever server they came.
MAVEN_OPTS="$MAVEN_OPTS -Daether.syncContext.named.factory=noop -Daether.enhancedLocalRepository.trackingFilename=none"
# Only the tests judge an answer, and not its style. Some of these plug-ins need the history or a network.
for plugin in checkstyle spotless.check spotless.apply pmd rat license enforcer animal.sniffer jacoco \
    maven.gitcommitid maven.buildNumber formatter fmt; do
    MAVEN_OPTS="$MAVEN_OPTS -D$plugin.skip=true"
done
set -- --global-settings "$HOME/.m2/settings.xml" "$@"
END
}

# The arguments are the lines of a script for cmake -C.
link_cmake() {
    printf '%s\n' "$@" >"$HOME/installed.cmake"
}
