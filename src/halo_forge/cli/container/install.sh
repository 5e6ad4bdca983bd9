# Installs parts of the image. Each argument is a part's name, apt:PACKAGE, npm:PACKAGE, pipx:PACKAGE, or pip:REQUIREMENTS.
set -eu
cd /opt/source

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
    debian ca-certificates patch procps python3-venv
    [ -z "${bundle:-}" ] || cat /etc/ssl/certs/ca-certificates.crt >>"$bundle"
    mkdir -p src/halo_forge
    echo '__version__ = "0"' >src/halo_forge/version.py
    touch README.md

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

# Agent programs need a newer Node.js than Debian's. It is not on PATH, so it changes no verdict.
new_node() {
    debian ripgrep
    pip install --target "$scratch/rattler" py-rattler
    PYTHONPATH=$scratch/rattler python - <<'END'
import asyncio, os, rattler

async def main():
    channel = os.environ.get("HALO_FORGE_CONDA_CHANNEL") or "conda-forge"
    records = await rattler.solve([channel], ["nodejs 24.*"], virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, "/opt/node", show_progress=False)

asyncio.run(main())
os._exit(0)  # without waiting for rattler's threads
END
    rm -f /opt/node/conda-meta/*.json # they have the channel's address
}

node_program() {
    [ -d /opt/node ] || new_node
    PATH=/opt/node/bin:$PATH npm install --global --prefix /opt/programs "--allow-scripts=$(echo "$1" | sed -E 's/(.)@.*/\1/')" "$1"
    for program in /opt/programs/bin/*; do
        [ ! -f "$program" ] || sed -i --follow-symlinks -E '1s,^#!.*env (-S )?node,#!/opt/node/bin/node,' "$program"
    done
}

for part; do
    case $part in
    python) base ;;
    cpp) debian g++ make libssl-dev libgmock-dev catch2 doctest-dev ;;
    clang) debian clang ;;
    mingw) debian g++-mingw-w64-x86-64-posix ;;
    rust) debian rustc cargo ;;
    go) debian golang-go gcc libc6-dev ;;
    java) debian default-jdk-headless junit5 libassertj-core-java ;;
    node)
        debian nodejs npm
        npm install --global typescript @types/node jest@30 mocha@11 chai@6
        ;;
    csharp) debian mono-mcs mono-runtime libmono-system-numerics4.0-cil ;;
    php) debian php-cli ;;
    cmake) debian cmake make pkg-config python3-dev ;;
    git | postgresql | redis-server) debian "$part" ;;
    pnpm) npm install --global pnpm@10 ;;
    yarn) npm install --global yarn ;;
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
