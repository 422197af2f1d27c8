#!/bin/sh
# device.sh - holds one device of a pool over several steps. `acquire --any` prints the device's name.
#
# "A lock for a part of a script" in docs/scripts.md explains these lines.
set -e
file=$(mktemp -u)
device=$(vlock acquire -w 30m --keep-alive=$$ --token-file "$file" --any pixel7,pixel8)
vlock run -w 1m --token-file "$file" "$device" -- make install
vlock run -w 1m --token-file "$file" "$device" -- make test
vlock release -w 1m --token-file "$file" "$device"
