#!/bin/sh
# run              starts rqlited with the settings of the environment and the data directory
# -flag ...        the same with these arguments, before the data directory
# anything else    is executed as it is
# A setting of the environment counts only if its flag isn't among the arguments.
set -eu

given() {                    # given FLAG ARGUMENTS...: is the flag, with one dash or two, among them?
  flag=$1
  shift
  for argument in "$@"; do
    case $argument in
      "-$flag" | "-$flag="* | "--$flag" | "--$flag="*) return 0 ;;
    esac
  done
  return 1
}

fail() {
  echo "$1" >&2
  exit 1
}

case ${1:-run} in
  run) [ $# -eq 0 ] || shift ;;
  -*) ;;
  *) exec "$@" ;;
esac

# As process 1 a shell takes no signal that it doesn't ask for, and until rqlited runs there is nothing to finish.
trap 'exit 0' TERM INT

# The settings are put in front of the arguments, the last one first.
full_name=
advertised() {               # advertised PORT; the full name is looked up only where somebody wants it
  [ -n "$full_name" ] || full_name=$(hostname -f 2> /dev/null || hostname)
  address=$full_name:$1
}
if ! given fk "$@" && [ -n "${ENABLE_FK:-}" ]; then set -- -fk "$@"; fi

extensions=
for name in $(echo "${SQLITE_EXTENSIONS:-}" | tr ',' ' '); do
  [ -f "/opt/extensions/$name.zip" ] || fail "SQLite extension $name does not exist
This image has no /opt/extensions/$name.zip. It includes sqlite-vec, but not sqlean, icu, misc or sqliteai-vector.
Mount a zip archive of the extension's glibc build at that path, or list its files in CUSTOM_SQLITE_EXTENSIONS_PATH."
  extensions=${extensions:+$extensions,}/opt/extensions/$name.zip
done
if given extensions-path "$@"; then
  [ -z "${CUSTOM_SQLITE_EXTENSIONS_PATH:-}" ] ||
    fail "Setting both -extensions-path and CUSTOM_SQLITE_EXTENSIONS_PATH is not allowed"
  [ -z "${SQLITE_EXTENSIONS:-}" ] || fail "Setting both -extensions-path and SQLITE_EXTENSIONS is not allowed"
else
  if [ -n "${CUSTOM_SQLITE_EXTENSIONS_PATH:-}" ]; then
    extensions=${extensions:+$extensions,}$CUSTOM_SQLITE_EXTENSIONS_PATH
  fi
  if [ -n "$extensions" ]; then set -- -extensions-path "$extensions" "$@"; fi
fi

given node-id "$@" || set -- -node-id "${NODE_ID:-$(hostname)}" "$@"
if ! given raft-adv-addr "$@"; then
  [ -n "${RAFT_ADV_ADDR:-}" ] && address=$RAFT_ADV_ADDR || advertised 4002
  set -- -raft-adv-addr "$address" "$@"
fi
given raft-addr "$@" || set -- -raft-addr "${RAFT_ADDR:-0.0.0.0:4002}" "$@"
if ! given http-adv-addr "$@"; then
  [ -n "${HTTP_ADV_ADDR:-}" ] && address=$HTTP_ADV_ADDR || advertised 4001
  set -- -http-adv-addr "$address" "$@"
fi
given http-addr "$@" || set -- -http-addr "${HTTP_ADDR:-0.0.0.0:4001}" "$@"

# In Kubernetes a pod's name is known to the others only a while after its start.
delay=${START_DELAY:-}
if [ -z "$delay" ] && [ -n "${KUBERNETES_SERVICE_HOST:-}" ]; then delay=5; fi
if [ -n "$delay" ]; then
  sleep "$delay" &           # in the background: a trap waits for what is in the foreground
  trap 'kill $!; exit 0' TERM INT
  wait $!
fi

exec rqlited "$@" "${DATA_DIR:-/rqlite/file/data}"
