#!/usr/bin/env python3
"""Runs the image as `docker run` in docs/operations/install.md does. It becomes healthy, takes a record from curl, and has it after a restart.

    packaging/image_check.py IMAGE_ARCHIVE
"""

import json
import ssl
import sys

from containers import Container, Host, curl, said, until

DATA_DIR = "/var/lib/quorate"


def main() -> None:
    """Runs the check."""
    host = Host(sys.argv[1])
    # Podman ignores the health check of an image that has the media types of OCI.
    assert "vnd.docker." in json.loads((host.work / "index.json").read_bytes())["manifests"][0]["mediaType"]
    assert ssl.create_default_context(cafile=f"{host.image}/etc/ssl/certs/ca-certificates.crt").get_ca_certs()
    node = Container(host, ["quorate"], {}, {DATA_DIR: host.volume("quorate", DATA_DIR)})
    node.publish("127.0.0.1:7101:7101")
    node.publish("127.0.0.1:7301:7301")
    assert node.health().returncode == 1
    node.start("--open")
    until(node.health)
    said(curl("-X", "PUT", "localhost:7301/v1/topics/orders"))
    said(curl("-d", "hello", "localhost:7301/v1/topics/orders/records"))
    assert said(node.run("quorate", "consume", "orders")) == "hello\n"
    node.stop()
    node.start("--open")
    until(node.health)
    assert said(host.quorate("consume", "orders")) == "hello\n"
    print("the image is healthy, has taken a record from curl, and has kept it over a restart")


if __name__ == "__main__":
    main()
