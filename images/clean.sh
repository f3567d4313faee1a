#!/bin/sh
# Build step after installing Debian packages: lists them for the bill of materials, and removes files that a pod does
# not need or that differ between two builds. License texts stay.
set -eu
dpkg-query -W -f '${Package} ${Version} ${Architecture}\n' > /usr/share/pgherd/debian-packages
apt-get clean
find /usr/share/doc -type f ! -name copyright -delete
rm -rf /var/lib/apt/lists/* /usr/share/man /var/cache/ldconfig /var/cache/fontconfig/* /var/cache/debconf/*-old \
    /var/lib/dpkg/*-old
find /var/log -type f -delete
# ssl-cert generates a key pair at installation, which every user of the image would share.
rm -f /etc/ssl/private/ssl-cert-snakeoil.key /etc/ssl/certs/ssl-cert-snakeoil.pem
find /etc/ssl/certs -xtype l -delete
