#!/usr/bin/env bash
# Fetches kafka-python's sources, which have its tests, and what these need.
set -euo pipefail
pip() { python3 -m pip "$@" --quiet --disable-pip-version-check --no-cache-dir; }
pip download --no-deps --no-binary kafka-python kafka-python==3.0.13
tar xzf kafka_python-*.tar.gz --strip-components 1
pip install --root-user-action=ignore --target packages \
    pytest==9.2.0 pytest-timeout==2.4.0 py==1.11.0 lz4==4.4.5 python-snappy==0.7.3 cramjam==2.15.1 zstandard==0.26.0
# Two files that the tests import are not published. This is all they need of them for a broker that runs already.
touch test/__init__.py
cat >test/service.py <<END
class ExternalService:
    def __init__(self, host, port):
        self.host, self.port = host, port

    def open(self):
        pass

    def close(self):
        pass

    def stop(self):
        pass


class SpawnedService:
    pass
END
