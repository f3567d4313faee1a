#!/bin/sh
# Builds images with docker, podman or buildah: images/build.sh [postgres] [operator] [pooler].
# MAJORS selects the PostgreSQL versions, and POSTGRESQL_SOURCE their origin: auto, pgdg, debian or wheels. The sources
# pgdg and debian appear in the tag. So do PREVIEWS, which adds versions before their final release, and an ARCHITECTURE
# (amd64, arm64) other than this machine's, which needs emulation.
# Only wheels, which is not for production, includes versions that lack security fixes.
# NO_CACHE=1 fetches the newest packages. PGDG_MIRROR replaces the address of pgdg, and the file PGDG_KEY its key.
# EARLIER_IMAGE names a database image whose TimescaleDB libraries the new one keeps.
# Each image is also saved as build/images/NAME.tar, for machines without a registry, and is loaded into a running
# cluster of `make kubernetes`. With buildah, mmdebstrap creates a missing base image locally, so the build needs only
# the Debian and Python package indexes, and conda-forge (or CONDA_CHANNEL_ALIAS) for pinned builds of 12, 13 and 18.
set -eu
cd "$(dirname "$0")/.."
fail() { printf 'images: %s\n' "$*" >&2; exit 1; }

# Like `make kubernetes`: install missing Debian packages when run as root, and otherwise list them.
install() {
    if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
        fail "missing here: $*. To fix: apt-get install $* (Debian)"
    fi
    echo "images: installing $* with apt-get"
    hack/installers/apt_install.sh "$@" || fail "apt-get could not install $*"
}

tool=${IMAGE_BUILDER:-}
for candidate in docker podman buildah; do
    # A client may be installed without a running daemon.
    [ -n "$tool" ] || ! $candidate info >/dev/null 2>&1 || tool=$candidate
done
if [ -z "$tool" ]; then
    install buildah mmdebstrap
    # The buildah of Debian 13 needs netavark, which apt omits if the CNI plugins of `make kubernetes` are installed.
    if apt-cache show netavark >/dev/null 2>&1; then install netavark; fi
    tool=buildah
fi
version=$(sed -n 's/^version = "\(.*\)"/\1/p' pyproject.toml | head -1)
revision=$(git rev-parse HEAD 2>/dev/null || echo unknown)
registry=$(sed -n 's/^  registry: //p' charts/pgherd/values.yaml)
base=docker.io/library/debian:trixie-slim
# All files get one time, so that the same sources and packages give the same image.
epoch=$(sed -n 's/^ARG SOURCE_DATE_EPOCH=//p' images/operator/Containerfile)
native=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
architecture=${ARCHITECTURE:-$native}
platform=linux/$architecture
[ "$tool" != docker ] || [ -n "${ARCHITECTURE:-}" ] || platform=${DOCKER_DEFAULT_PLATFORM:-$platform}
foreign=''
if [ "$architecture" != "$native" ]; then
    case $architecture in
        amd64) emulator=qemu-x86_64 ;;
        arm64) emulator=qemu-aarch64 ;;
        *) fail "ARCHITECTURE=$architecture is not known. Use amd64 or arm64." ;;
    esac
    # Docker and Podman may build in a virtual machine, whose emulators are not visible here.
    [ "$tool" != buildah ] || [ -e /proc/sys/fs/binfmt_misc/$emulator ] ||
        fail "$emulator is not registered. To fix: apt-get install qemu-user-static. Without systemd, then run:" \
            "mount -t binfmt_misc none /proc/sys/fs/binfmt_misc; /usr/lib/systemd/systemd-binfmt"
    # QEMU's default ARM processor authenticates pointers, which makes Debian's programs eight times slower.
    # The Containerfiles take the variable as an argument, so that it does not stay in the image.
    [ "$architecture" != arm64 ] || export QEMU_CPU=cortex-a72
    foreign=-$architecture base=localhost/debian:trixie-$architecture
fi
mkdir -p build/images
[ $# -gt 0 ] || set -- postgres operator pooler

# The build needs the same private CA or mirror as this machine's pip.
access=$(mktemp -d build/images/access.XXXXXX)
unfinished=$access.tar
trap 'rm -rf "$access" "$unfinished"' EXIT
if [ "$tool" != docker ] && { [ -n "${PIP_CERT:-}" ] || [ -f /etc/pip.conf ]; }; then
    sed '/^cert *=/d' /etc/pip.conf 2>/dev/null > "$access/pip.conf" || echo '[global]' > "$access/pip.conf"
    grep -q '^\[global\]' "$access/pip.conf" || sed -i '1i [global]' "$access/pip.conf"
    sed -i 's#^\[global\]#[global]\ncert = /access/authorities.crt#' "$access/pip.conf"
    cp "${PIP_CERT:-/etc/ssl/certs/ca-certificates.crt}" "$access/authorities.crt"
    mounted="--volume=$PWD/$access:/access:ro"
fi

if [ "$tool" = buildah ] && ! buildah inspect --type image "$base" >/dev/null 2>&1; then
    command -v mmdebstrap >/dev/null || install mmdebstrap
    echo "images: creating $base with mmdebstrap, once; about a minute"
    images/base/create.sh "$base" "$architecture" "$epoch"
fi

# The buildah of Debian 13 would raise two resource limits, which a container may not allow. That of Debian 12 lowers
# its own limit of processes to pid_max.
build_with_buildah() {
    files=$(prlimit --nofile --raw --noheadings --output HARD)
    processes=$(prlimit --nproc --raw --noheadings --output HARD)
    pid_max=$(cat /proc/sys/kernel/pid_max)
    if [ "$processes" = unlimited ] || [ "$processes" -gt "$pid_max" ]; then processes=$pid_max; fi
    # crun rejects hybrid cgroups, and a build needs no isolation from its host.
    buildah build --layers --isolation "${BUILDAH_ISOLATION:-chroot}" \
        --ulimit "nofile=$files" --ulimit "nproc=$processes" "$@"
}

build() {
    case $tool in
        buildah) build_with_buildah ${foreign:+"--arch=$architecture"} "$@" . ;;
        *) "$tool" build --platform "$platform" "$@" . ;;
    esac
}

# Prints a file of an image.
read_file() {
    if [ "$tool" != buildah ]; then
        "$tool" run --rm --platform "$platform" --network none --entrypoint cat "$1" "$2"
        return
    fi
    container=$(buildah from --pull-never "$1")
    if [ "$(id -u)" = 0 ]; then
        cat "$(buildah mount "$container")$2"
    else
        # shellcheck disable=SC2016
        buildah unshare sh -c 'cat "$(buildah mount "$0")$1"' "$container" "$2"
    fi
    buildah rm "$container" >/dev/null
}

servers=''
for name in "$@"; do
    source='' suffix=''
    [ "$name" != postgres ] || source=${POSTGRESQL_SOURCE:-auto}
    case $source in pgdg | debian) suffix=-$source ;; esac
    # Debian ships only one major version.
    [ "$source" != debian ] || MAJORS=${MAJORS:-17}
    [ "$name" != postgres ] || [ -z "${PREVIEWS:-}" ] || suffix=$suffix-preview
    suffix=$suffix$foreign
    tag=$registry/pgherd/$name:$version$suffix
    archive=build/images/$name$suffix.tar
    set -- --build-arg "VERSION=$version" --build-arg "REVISION=$revision" -f "images/$name/Containerfile" -t "$tag"
    # Scripts of users know the image by this name.
    set -- "$@" -t "docker.io/pgherd/$name:$version$suffix"
    [ -z "$foreign" ] || [ "$tool" != buildah ] || set -- --from "$base" --pull-never "$@"
    set -- --build-arg "QEMU_CPU=${QEMU_CPU:-max}" "$@"
    [ "$tool" = docker ] || set -- --timestamp "$epoch" "$@"
    # GitHub assigns an image to the repository in this label.
    [ -z "${RELEASE_REPOSITORY:-}" ] || set -- --label "org.opencontainers.image.source=$RELEASE_REPOSITORY" "$@"
    [ -z "${NO_CACHE:-}" ] || set -- --no-cache "$@"
    [ "$name" != postgres ] || [ -z "${PREVIEWS:-}" ] || set -- --build-arg "PREVIEWS=$PREVIEWS" "$@"
    [ -z "${mounted:-}" ] || set -- "$mounted" --build-arg PIP_CONFIG_FILE=/access/pip.conf "$@"
    [ "$name" != postgres ] || [ -z "${MAJORS:-}" ] || set -- --build-arg "MAJORS=$MAJORS" "$@"
    if [ "$name" = postgres ]; then
        [ -z "${mounted:-}" ] || set -- --build-arg REQUESTS_CA_BUNDLE=/access/authorities.crt "$@"
        [ -z "${CONDA_CHANNEL_ALIAS:-}" ] || set -- --build-arg "CONDA_CHANNEL_ALIAS=$CONDA_CHANNEL_ALIAS" "$@"
        [ "$platform" != linux/arm64 ] || set -- --build-arg "UNPINNED_MAJORS=12 13" "$@"
        set -- --build-arg "POSTGRESQL_SOURCE=$source" "$@"
    fi
    if [ "$source" = pgdg ] || [ "$source" = auto ]; then
        key=$(cat "${PGDG_KEY:-/dev/null}") || fail "PGDG_KEY=$PGDG_KEY is not readable. Name a file with an armored key."
        set -- --build-arg "PGDG_MIRROR=${PGDG_MIRROR:-}" --build-arg "PGDG_KEY=$key" "$@"
    fi
    echo "images: building $tag with $tool"
    build "$@"
    if [ "$name" = postgres ] && [ -n "${EARLIER_IMAGE:-}" ]; then
        set -- --build-arg "IMAGE=$tag" --build-arg "EARLIER_IMAGE=$EARLIER_IMAGE" -t "$tag" \
            -t "docker.io/pgherd/$name:$version$suffix" -f images/postgres/earlier.Containerfile
        [ "$tool" = docker ] || set -- --timestamp "$epoch" "$@"
        build "$@"
    fi
    [ "$name" != postgres ] || servers=$(read_file "$tag" /usr/share/pgherd/servers.txt)
    echo "images: saving $archive"
    case $tool in
        buildah) buildah push --quiet "$tag" "docker-archive:$unfinished:$tag" ;;
        *) "$tool" save -o "$unfinished" "$tag" ;;
    esac
    mv "$unfinished" "$archive"
    sizes="$(($(wc -c < "$archive") / 1000000)) MB unpacked"
    if command -v zstd >/dev/null; then
        sizes="$sizes, $(($(zstd -q -3 -c "$archive" | wc -c) / 1000000)) MB compressed"
    fi
    echo "images: $tag for $platform, $sizes"
    if [ -z "$foreign" ] && [ "$(id -u)" = 0 ] && python3 hack/kubernetes status | grep '^node-1.* process' >/dev/null; then
        python3 hack/kubernetes load "$archive"
    fi
done
# Builders hide the output of cached steps, and a warning must not scroll away.
[ -z "$servers" ] || printf '%s\n' "$servers" | sed 's/^/images: /'
