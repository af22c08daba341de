#!/usr/bin/env bash
# Builds librdkafka and its tests here. The package that its makers publish for Node.js has the sources with the tests.
set -euo pipefail
npm pack --silent @confluentinc/kafka-javascript@1.11.1
tar xzf confluentinc-kafka-javascript-*.tgz --strip-components 3 package/deps/librdkafka
# Test 0098 skips itself without RapidJSON.
apt-get download rapidjson-dev
dpkg-deb -x rapidjson-dev_*.deb debian
# Without what needs more packages of the system.
./configure --disable-gssapi --disable-curl --disable-zstd --CXXFLAGS="-isystem $PWD/debian/usr/include"
make -j "$(nproc)" libs
make -j "$(nproc)" -C tests build
