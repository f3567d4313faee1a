#!/bin/sh
# Publishes the images of `hack/release build-images` and everything else to a registry and a package index on this
# machine, then checks the result as a user would. Arguments name the images; the default is all.
# Needs Debian's buildah, skopeo and docker-registry. The servers stop at the end; their data stays in build/rehearsal.
set -eu
cd "$(dirname "$0")/../.."
# Some commands of cosign accept a registry without TLS only at this loopback address.
address=127.0.0.1
work=$PWD/build/rehearsal
release() { .venv/bin/python hack/release "$@"; }
program() { .venv/bin/python hack/installers/programs.py "$1"; }
for needed in buildah skopeo docker-registry curl; do
    command -v $needed >/dev/null || { echo "release: $needed is missing. To fix: apt-get install $needed" >&2; exit 1; }
done
cosign=$(program cosign)
version=$(sed -n 's/^version = "\(.*\)"/\1/p' pyproject.toml | head -1)
export RELEASE_REGISTRY="$address:5027" RELEASE_INDEX="http://$address:8027/" RELEASE_PLAIN_HTTP=1
export RELEASE_KEY="$work/cosign.key" COSIGN_PASSWORD='' UV_PUBLISH_USERNAME=rehearsal UV_PUBLISH_PASSWORD=rehearsal
# Otherwise cosign asks Sigstore for its keys, even if it uses none of them.
export SIGSTORE_REKOR_PUBLIC_KEY="$work/cosign.pub" TUF_MIRROR="${RELEASE_INDEX}none"
rm -rf "$work" build/release/assets
mkdir -p "$work/index"
"$cosign" generate-key-pair --output-key-prefix "$work/cosign"

cat > "$work/registry.yaml" << END
version: 0.1
storage: {filesystem: {rootdirectory: $work/registry}}
http: {addr: "$RELEASE_REGISTRY"}
END
.venv/bin/uv venv --quiet --python .venv/bin/python "$work/python"
.venv/bin/uv pip install --quiet --python "$work/python" pypiserver
docker-registry serve "$work/registry.yaml" > "$work/registry.log" 2>&1 &
registry=$!
"$work/python/bin/pypi-server" run -i "$address" -p 8027 -a . -P . --disable-fallback "$work/index" \
    > "$work/index.log" 2>&1 &
index=$!
trap 'kill $registry $index' EXIT
trap 'exit 1' INT TERM
for url in "http://$RELEASE_REGISTRY/v2/" "$RELEASE_INDEX"; do
    curl --silent --fail --retry 10 --retry-connrefused --output /dev/null "$url"
done

release check "v$version"
release build-package
release build-plugin
release build-bundle
release push-images "$@"
release push-chart
release collect
release push-package

verify() {
    action=$1
    shift
    "$cosign" "$action" --key "$work/cosign.pub" --insecure-ignore-tlog "$@" > "$work/verify.log" 2>&1 ||
        { cat "$work/verify.log" >&2; exit 1; }
}
verify verify "$RELEASE_REGISTRY/pgherd/charts/pgherd:$version"
verify verify-blob --bundle build/release/assets/SHA256SUMS.bundle build/release/assets/SHA256SUMS
(cd build/release/assets && sha256sum --quiet --check SHA256SUMS)
for name in operator pooler postgres; do
    [ -d "$work/registry/docker/registry/v2/repositories/pgherd/$name" ] || continue
    for tag in $(skopeo list-tags --tls-verify=false "docker://$RELEASE_REGISTRY/pgherd/$name" | grep -o "\"${version}[^\"]*"); do
        image=$RELEASE_REGISTRY/pgherd/$name:${tag#\"}
        verify verify "$image"
        case $image in *-amd64 | *-arm64)
            verify verify-attestation --type cyclonedx "$image"
            verify verify-attestation --type slsaprovenance1 "$image" ;;
        esac
        echo "release: verified $image"
    done
done
"$(program helm)" template pgherd "oci://$RELEASE_REGISTRY/pgherd/charts/pgherd" --plain-http |
    grep "$RELEASE_REGISTRY/pgherd/"
# uv takes pgherd from the first index that has it, and the dependencies from the default one.
.venv/bin/uv pip install --quiet --no-cache --python "$work/python" --index "${RELEASE_INDEX}simple" "pgherd==$version"
"$work/python/bin/pgherd" explain spec.postgresql.version > /dev/null
echo "release: the rehearsal of $version passed"
