"""Checks the description of the HTTP interface, and has schemathesis send what it allows and what it does not.

HTTP names the node, as in 127.0.0.1:7301. Its cluster is for nothing else: topics come and go, and nodes are drained.
"""

import os
import subprocess
import sys
import urllib.request
from pathlib import Path

HERE = Path(__file__).resolve().parent
ADDRESS = f"http://{os.environ['HTTP']}"


def tool(module, *arguments):
    environment = {**os.environ, "SCHEMATHESIS_HOOKS": "hooks", "PYTHONPATH": f"{HERE}{os.pathsep}{os.environ.get('PYTHONPATH', '')}"}
    code = subprocess.run([sys.executable, "-m", module, *arguments], env=environment).returncode
    if code != 0:
        sys.exit(f"failed: {module} has ended with {code}")


# Three nodes are just enough for the replicas of `kept`, so that no node can be removed meanwhile.
for topic in ("kept", "orders"):
    urllib.request.urlopen(urllib.request.Request(f"{ADDRESS}/v1/topics/{topic}", method="PUT"), timeout=30).read()
description = urllib.request.urlopen(f"{ADDRESS}/v1/openapi.json", timeout=30).read()
Path("openapi.json").write_bytes(description)
tool("openapi_spec_validator", "openapi.json")
tool("schemathesis.cli", "--config-file", str(HERE / "schemathesis.toml"), "--no-color", "run", "openapi.json", "--url", ADDRESS)
