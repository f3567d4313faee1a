#!/bin/bash
# The steps of `make test-fresh`: steps.sh FUNCTION [ARGUMENT...]. A step starts as root, inside the Debian root.
set -euxo pipefail
checkout=/home/user/pgherd
cluster=acid-minimal-cluster

step_copy() {
    as_user unpack $checkout
}

step_up() {
    as_user follow_readme
}

step_wheel() {
    as_user serve_from_wheel
}

# The tests also run PostgreSQL 14 to 17, whose libraries the README names.
step_test() {
    $checkout/hack/installers/apt_install.sh libgssapi-krb5-2 libossp-uuid16
    as_user make -C $checkout test
}

step_git() {
    $checkout/hack/installers/apt_install.sh git
    as_user serve_from_git
}

# The test Kubernetes of docs/production.md, with only its smallest image. Both commands install their own packages.
step_kubernetes() {
    unpack /root/pgherd
    cd /root/pgherd
    # The folder's name keeps the control groups apart from those of other clusters on this machine.
    PGHERD_KUBERNETES_HOME=$(mktemp -d /var/tmp/kubernetes.XXXXXX)
    export PGHERD_KUBERNETES_HOME
    trap 'python3 hack/kubernetes wipe' EXIT
    # The kubelet opens the kernel's log, which a Debian root lacks.
    ln -sf null /dev/kmsg
    make kubernetes
    images/build.sh pooler
    image=$(buildah images --format '{{.Name}}:{{.Tag}}' | grep -v ^docker.io | grep /pgherd/pooler:)
    python3 hack/kubernetes enter kubectl run first --image "$image" --restart Never --command -- true
    python3 hack/kubernetes enter kubectl wait pod/first --for 'jsonpath={.status.phase}=Succeeded' --timeout 2m
    make kubernetes-down
}

as_user() {
    setpriv --reuid user --regid user --init-groups \
        env --chdir /home/user HOME=/home/user USER=user PATH=/usr/bin:/bin "$0" "$@"
}

# Replaces the sources in a folder. A reused root keeps its .venv.
unpack() {
    mkdir -p "$1"
    find "$1" -mindepth 1 -maxdepth 1 ! -name .venv -exec rm -rf {} +
    tar --extract --no-same-owner --file /opt/pgherd.tar --directory "$1"
}

follow_readme() {
    cd $checkout
    make up
    # shellcheck source=/dev/null
    . .venv/bin/activate
    check_replication
    sed 's/numberOfInstances: 2/numberOfInstances: 3/' examples/first.yaml > ~/edited.yaml
    # Exit code 2 means that the plan has steps.
    plan=$(pgherd plan -f ~/edited.yaml) || [ $? = 2 ]
    [[ $plan = *"apply StatefulSet/$cluster"* ]]
    make down
}

serve_from_wheel() {
    enter_new_environment wheel
    pip wheel --no-deps $checkout
    pip install "$(echo pgherd-*.whl)[local]"
    serve
}

serve_from_git() {
    enter_new_environment git
    unpack repository
    git -C repository init --quiet
    git -C repository add --all --force
    git -C repository -c user.name=user -c user.email=user@localhost commit --quiet --message 'Add the sources'
    # The pip of Debian 12 rejects a URL without a host.
    pip install "pgherd[local] @ git+file://localhost$PWD/repository"
    serve
}

# Changes to an empty folder outside the checkout, with its own virtual environment and data.
enter_new_environment() {
    rm -rf "${HOME:?}/$1"
    mkdir "$HOME/$1"
    cd "$HOME/$1"
    python3 -m venv venv
    # shellcheck source=/dev/null
    . venv/bin/activate
    export PGHERD_HOME=$PWD/home
}

serve() {
    pgherd up
    check_replication
    pgherd down
}

# Commits a row, and waits until a replica has replayed it.
check_replication() {
    pgherd psql $cluster -c "CREATE TABLE fresh_$RANDOM AS SELECT 1 AS one"
    position=$(pgherd psql $cluster -At -c 'SELECT pg_current_wal_lsn()')
    replicas="SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= '$position'"
    deadline=$((SECONDS + 60))
    until [ "$(pgherd psql $cluster -At -c "$replicas")" = 1 ]; do
        [ $SECONDS -lt $deadline ]
        sleep 1
    done
}

"$@"
