"""Discovery of a bucket's region, which S3 sends in a header of every response, even an error.

obstore follows no redirect between regions, and shows no headers.
"""

from __future__ import annotations

import ssl
import urllib.error
import urllib.request
from dataclasses import replace
from email.message import Message

from pgarchive.location import Location
from pgarchive.system.network import opener

HEADER = "x-amz-bucket-region"
SECONDS = 20


def follow(location: Location, authority: str) -> Location | None:
    """The location with the region in which its bucket is; None if the store names no other region.

    ``authority``: a certificate in PEM that verifies the store besides those of the system, or empty.
    """
    previous = str(location.options["region"])
    region = _ask(_address(location, previous), authority)
    if not region or region == previous:
        return None
    options = {**location.options, "region": region}
    if "endpoint" in options:
        options["endpoint"] = str(options["endpoint"]).replace(f".{previous}.", f".{region}.")
    return replace(location, options=options)


def _address(location: Location, region: str) -> str:
    """Return the bucket's base URL."""
    hosted = location.options["virtual_hosted_style_request"]
    if endpoint := location.options.get("endpoint"):
        return f"{endpoint}/" if hosted else f"{endpoint}/{location.bucket}"
    host = f"s3.{region}.amazonaws.com"
    return f"https://{location.bucket}.{host}/" if hosted else f"https://{host}/{location.bucket}"


def _ask(address: str, authority: str) -> str:
    """Return the region header, or '' if there is no response or no header."""
    trust = ssl.create_default_context()
    if authority:
        trust.load_verify_locations(cadata=authority)
    headers: Message
    request = urllib.request.Request(address, method="HEAD")
    try:
        with opener(address, context=trust).open(request, timeout=SECONDS) as answer:
            headers = answer.headers
    except urllib.error.HTTPError as refusal:
        headers = refusal.headers
    except OSError:
        return ""
    return headers.get(HEADER) or ""
