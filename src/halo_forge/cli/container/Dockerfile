# halo-forge with the toolchains of all languages, for amd64 and arm64.
# For your own CI, in a clone: docker build --tag halo-forge --file src/halo_forge/cli/container/Dockerfile .
#
# `--container` replaces the step with $PARTS by one step for each part that a command has needed.
# The source comes last, so that an upgrade repeats only the last steps.
ARG BASE_IMAGE=docker.io/library/python:3.14-slim-trixie
FROM $BASE_IMAGE

ENV PATH=/opt/halo-forge/bin:$PATH:/opt/programs/bin LANG=C.UTF-8 PIP_NO_CACHE_DIR=1 XDG_CACHE_HOME=/var/cache/halo-forge
COPY pyproject.toml src/halo_forge/cli/container/install.sh /opt/source/
RUN sh /opt/source/install.sh python

ARG PARTS="cpp clang mingw rust go java node csharp php cmake git uv llamacpp parquet serve swe-bench" PACKAGES=
RUN set -f; sh /opt/source/install.sh $PARTS $PACKAGES

COPY src/halo_forge /opt/source/src/halo_forge
RUN pip install --no-deps --no-build-isolation /opt/source && rm -rf /opt/source/src
CMD ["halo-forge", "--help"]
