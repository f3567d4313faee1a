#!/bin/sh
# Runs a command in a Debian root: enter.sh FOLDER COMMAND... It must be the first process of new namespaces.
set -eu
[ $$ = 1 ] || { echo 'enter.sh needs its own mount and PID namespaces. Use make test-fresh.' >&2; exit 1; }
mount --bind "$1" "$1"
cd "$1"
shift

mount -t proc proc proc
# `make kubernetes` needs the control groups below it.
mount --rbind /sys sys
mount -t tmpfs tmpfs dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
mount -t tmpfs -o mode=755 tmpfs run

# After a chroot, the kernel would refuse the user namespaces in which an ordinary user's pods run.
pivot_root . mnt
cd /
umount --lazy /mnt

# The shell stays, to reap orphans.
"$@"
