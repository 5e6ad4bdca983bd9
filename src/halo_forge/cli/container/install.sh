# Installs parts of the image. Each argument is a part's name, apt:PACKAGE, npm:PACKAGE, pipx:PACKAGE, or pip:REQUIREMENTS.
set -eu
cd /opt/source
toolchains=/usr/local/lib/toolchains

# Caches and logs may have the address of an index with its password, so none stays in the image.
scratch=$(mktemp -d)
trap 'rm -rf "$scratch" /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /var/cache/apt/*.bin' EXIT
export XDG_CACHE_HOME="$scratch" npm_config_cache="$scratch/npm" DEBIAN_FRONTEND=noninteractive

# The user's proxy, indexes and certificates are build secrets, which exist only during this step.
[ ! -s /run/secrets/variables ] || . /run/secrets/variables
if [ -s /run/secrets/certificates ]; then
    bundle=$scratch/certificates.pem
    cat /run/secrets/certificates >"$bundle"
    [ ! -f /etc/ssl/certs/ca-certificates.crt ] || cat /etc/ssl/certs/ca-certificates.crt >>"$bundle"
    chmod 755 "$scratch" # apt downloads as another user
    export SSL_CERT_FILE="$bundle" PIP_CERT="$bundle" NODE_EXTRA_CA_CERTS="$bundle"
fi

debian() {
    apt="apt-get ${bundle:+-o Acquire::https::CaInfo=$bundle}"
    $apt update -qq
    $apt install -y -q --no-install-recommends "$@"
}

# An empty package brings the dependencies, so that a change of the source does not install them again.
base() {
    debian ca-certificates patch procps
    [ -z "${bundle:-}" ] || cat /etc/ssl/certs/ca-certificates.crt >>"$bundle"
    mkdir -p src/halo_forge
    echo '__version__ = "0"' >src/halo_forge/version.py
    touch README.md CHANGELOG.md

    grep -o 'xllamacpp>[^;]*' pyproject.toml >llamacpp.txt
    sed -i '/xllamacpp>/d' pyproject.toml
    python3 -m venv /opt/halo-forge
    pip install --no-compile hatchling
    pip install --no-compile --no-build-isolation '.[pytest]'

    # Each start would otherwise compile what it imports. Most of SciPy's and NumPy's code is tests, which nothing imports.
    python -m compileall -qq -j 0 -x '/(tests|hatchling|pygments/lexers)/' /opt/halo-forge/lib || true
}

# PyPI's torch brings gigabytes for GPUs, so it is the second choice.
requirements() {
    if echo "$1" | grep -Eq '[[,](openvino|train|transformers)[],]'; then
        pip install --retries 1 --index-url https://download.pytorch.org/whl/cpu torch || true
    fi
    (set -f && pip install $1) # several requirements are resolved together
}

# Debian's toolchains are years behind their languages, so these come from conda-forge.
from_conda() { # PREFIX PACKAGE...
    [ -d "$scratch/rattler" ] || pip install --target "$scratch/rattler" py-rattler
    RATTLER_CACHE_DIR=$scratch/conda PYTHONPATH=$scratch/rattler python - "$@" <<'END'
import asyncio, os, rattler, sys

async def main(prefix, *packages):
    channel = os.environ.get("HALO_FORGE_CONDA_CHANNEL") or "conda-forge"
    records = await rattler.solve([channel], packages, virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, prefix, show_progress=False)

asyncio.run(main(*sys.argv[1:]))
os._exit(0)  # without waiting for rattler's threads
END
    rm -f "$1"/conda-meta/*.json # they have the channel's address
}

toolchain() { # "COMMAND..." PACKAGE...
    commands=$1 prefix=$toolchains/${1%% *}
    shift
    [ -d "$prefix" ] || from_conda "$prefix" "$@"
    for command in $commands; do
        ln -sf "$prefix/bin/$command" /usr/local/bin
    done
}

# By itself, conda-forge's GCC sees only its own old C library, and not Debian's headers and libraries.
new_gcc() {
    [ ! -d "$toolchains/gcc" ] || return 0
    debian binutils libc6-dev
    from_conda "$toolchains/gcc" "gcc 16.*" "gxx 16.*"
    rm -r "$toolchains"/gcc/*/sysroot
    for command in gcc g++ cc c++; do
        printf '#!/bin/sh\nexec %s --sysroot=/ "$@"\n' "$toolchains/gcc/bin/$command" >"/usr/local/bin/$command"
        chmod +x "/usr/local/bin/$command"
    done
}

new_node() {
    toolchain "node npm npx" "nodejs 26.*"
}

node_program() {
    debian ripgrep
    new_node
    npm install --global --prefix /opt/programs "--allow-scripts=$(echo "$1" | sed -E 's/(.)@.*/\1/')" "$1"
}

for part; do
    case $part in
    python) base ;;
    cpp)
        new_gcc
        debian make libssl-dev libgmock-dev catch2 doctest-dev
        ;;
    clang) debian clang ;;
    mingw) debian g++-mingw-w64-x86-64-posix ;;
    rust)
        new_gcc
        toolchain "rustc cargo rustdoc" rust
        ;;
    go)
        new_gcc
        toolchain "go gofmt" go-nocgo
        printf '\nCGO_ENABLED=1\nCC=gcc\nCXX=g++\n' >>"$(go env GOROOT)/go.env" # for projects, as in Go's own build
        ;;
    java)
        toolchain "javac java jar mvn" "openjdk 25.*" maven
        debian junit5 libassertj-core-java
        ;;
    node)
        new_node
        npm install --global --prefix /usr/local typescript @types/node jest@30 mocha@12 chai@6
        ;;
    csharp) debian mono-mcs mono-runtime libmono-system-numerics4.0-cil ;;
    php) debian php-cli ;;
    cmake)
        toolchain "cmake ctest" "cmake 4.4.*"
        debian make pkg-config
        ;;
    git | postgresql | redis-server) debian "$part" ;;
    pnpm) npm install --global --prefix /usr/local pnpm@10 ;;
    yarn) npm install --global --prefix /usr/local yarn ;;
    uv) pip install uv ;;
    llamacpp) pip install -r llamacpp.txt ;;
    mlflow | openvino | parquet | serve | swe-bench | tensorboard | trackio | train | wandb) requirements "halo-forge[$part]" ;;
    apt:*) debian "${part#apt:}" ;;
    npm:*) node_program "${part#npm:}" ;;
    pipx:*)
        pip install pipx
        PIPX_HOME=/opt/pipx PIPX_BIN_DIR=/opt/programs/bin pipx install "${part#pipx:}"
        rm -rf /opt/pipx/logs
        ;;
    *) requirements "${part#pip:}" ;;
    esac
done
