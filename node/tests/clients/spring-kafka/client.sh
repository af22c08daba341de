#!/usr/bin/env bash
# Spring reads the class file of its configuration, so the source is compiled first.
set -euo pipefail
javac -proc:none -cp "$CLASSES" -d spring "$(dirname "$0")/Client.java"
java -XX:TieredStopAtLevel=1 -cp "spring:$CLASSES" Client
