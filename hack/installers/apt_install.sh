#!/bin/sh
# Installs Debian packages: hack/installers/apt_install.sh PACKAGE... Waits up to ten minutes while another apt runs.
set -eu
export DEBIAN_FRONTEND=noninteractive LC_ALL=C
waited=0

# apt's own DPkg::Lock::Timeout covers neither the package lists nor the downloads.
patiently() {
    until said=$(apt-get --yes --quiet --no-install-recommends "$@" 2>&1); do
        case $said in *'Could not get lock'*) ;; *) return 1 ;; esac
        [ $waited -lt 600 ] || return 1
        [ $waited -gt 0 ] || echo 'waiting for another apt to finish'
        sleep 1
        waited=$((waited + 1))
    done
}

patiently install "$@" || { patiently update && patiently install "$@"; } || { printf '%s\n' "$said" >&2; exit 1; }
