#!/bin/sh
# Moves the symbols of a staged rqlited to the file in which the server (ops/symbols.h), gdb and perf look for them.
# The other programs are linked without symbols. usage: split_symbols.sh OBJCOPY PREFIX
set -eu
objcopy=$1 program=$2/bin/rqlited
id=$(LC_ALL=C readelf --notes "$program" | sed -nE 's|.*Build ID: (..)(.*)|\1/\2|p')
[ -n "$id" ] || { echo "$program has no build ID; link it with --build-id" >&2; exit 1; }
symbols=$2/lib/debug/.build-id/$id.debug
mkdir -p "$(dirname "$symbols")"
"$objcopy" --only-keep-debug "$program" "$symbols"
chmod 644 "$symbols"
"$objcopy" --strip-all "$program"
