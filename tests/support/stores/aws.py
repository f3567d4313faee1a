"""A local AWS, emulated by moto. Its volumes have a size, type, IOPS and throughput. Its S3 accepts any key."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import boto3
from botocore.exceptions import EndpointConnectionError

from tests.support.host.addresses import free_port
from tests.support.host.system_processes import Process
from tests.support.kube.api_client import eventually

REGION = "eu-central-1"


@dataclass(frozen=True)
class Ec2:
    """An EC2 endpoint. ``environment`` has its address and credentials."""

    client: Any
    environment: Mapping[str, str]

    def create(self, size: int) -> str:
        """Create a ``gp2`` volume of this size in GiB, and return its ID."""
        zone = f"{REGION}a"
        volume = self.client.create_volume(Size=size, AvailabilityZone=zone, VolumeType="gp2")
        return str(volume["VolumeId"])

    def volume(self, name: str) -> dict[str, Any]:
        """Return the size, type, IOPS and throughput."""
        [found] = self.client.describe_volumes(VolumeIds=[name])["Volumes"]
        return {key: found.get(key) for key in ("Size", "VolumeType", "Iops", "Throughput")}


@contextlib.contextmanager
def s3(home: Path) -> Iterator[str]:
    """Run S3 with an empty bucket, ``archives``, and yield its address."""
    port = free_port("127.0.0.1")
    address = f"http://127.0.0.1:{port}"
    server = Process([sys.executable, "-m", "moto.server", "-p", str(port)], home / "moto.log", {})
    client = boto3.client("s3", REGION, endpoint_url=address, aws_access_key_id="test", aws_secret_access_key="test")

    def has_bucket() -> bool:
        with contextlib.suppress(EndpointConnectionError):
            client.create_bucket(Bucket="archives", CreateBucketConfiguration={"LocationConstraint": REGION})
            return True
        return False

    server.start()
    try:
        eventually(has_bucket, "S3 has a bucket")
        yield address
    finally:
        server.stop()


def _answers(client: Any) -> bool:
    with contextlib.suppress(EndpointConnectionError):
        return "Volumes" in client.describe_volumes()
    return False


@contextlib.contextmanager
def ec2(home: Path) -> Iterator[Ec2]:
    """Run a new EC2 endpoint for the duration of the block."""
    port = free_port("127.0.0.1")
    environment = {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}",
        "AWS_ACCESS_KEY_ID": "test",
        "AWS_SECRET_ACCESS_KEY": "test",
    }
    server = Process([sys.executable, "-m", "moto.server", "-p", str(port)], home / "moto.log", {})
    client = boto3.client(
        "ec2",
        region_name=REGION,
        endpoint_url=environment["AWS_ENDPOINT_URL"],
        aws_access_key_id="test",
        aws_secret_access_key="test",
    )
    server.start()
    try:
        eventually(lambda: _answers(client), "EC2 answers")
        yield Ec2(client, environment)
    finally:
        server.stop()
