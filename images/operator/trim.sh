#!/bin/sh
# Build step after installing the Python packages: removes the parts that the operator does not use.
set -eu
cd /opt/pgherd/lib/python3.13/site-packages
rm -rf localkube

# Debug symbols. The libraries that psycopg bundles have none, and strip can break files that patchelf has changed.
find . -name '*.so' ! -path './psycopg_binary*' -exec strip --strip-unneeded {} +
find . -type f \( -name '*.pyi' -o -name '*.pyx' -o -name '*.pxd' -o -name '*.c' \) -delete
find kubernetes websocket -type f \( -name '*_test.*' -o -name 'test_*' \) -delete

# The operator needs only the AWS services for volumes and authentication, each in its newest version.
find botocore/data -mindepth 1 -maxdepth 1 -type d ! -name ec2 ! -name 'sso*' ! -name sts ! -name signin -exec rm -r {} +
find botocore/data/ec2 boto3/data/ec2 -mindepth 1 -maxdepth 1 -name '201*' ! -name 2016-11-15 -exec rm -r {} +

# Rich imports Pygments, but pgherd highlights no source code.
find pygments/lexers -type f ! -name '_[_m]*' ! -name 'python.*' ! -name 'special.*' -delete

# These packages are rarely or never imported. They still work without their bytecode.
find cffi charset_normalizer kubernetes/client kubernetes/config kubernetes/dynamic oauthlib pgherd_instance \
    pgherd_pooler pycparser pydantic/v1 requests requests_oauthlib websocket -name __pycache__ -prune -exec rm -r {} +
