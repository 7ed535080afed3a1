#!/bin/sh
# run              starts rqlited with the settings of the environment and the data directory
# -flag ...        the same with these arguments, before the data directory
# anything else    is executed as it is
# A setting of the environment counts only if its flag isn't among the arguments. The image's own defaults are passed
# with -defaults, so that RQLITED_* variables and a -config file override them.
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

defaults=
default() { defaults=${defaults:+$defaults,}$1; }
full_name=
advertise() {                # advertise FLAG PORT; the full name is looked up only where it may be needed
  [ -n "$full_name" ] || full_name=$(hostname -f 2> /dev/null || hostname)
  default "$1=$full_name:$2"
}
if [ -n "${NODE_ID:-}" ] && ! given node-id "$@"; then set -- -node-id "$NODE_ID" "$@"; fi
if [ -n "${RAFT_ADV_ADDR:-}" ] && ! given raft-adv-addr "$@"; then set -- -raft-adv-addr "$RAFT_ADV_ADDR" "$@"; fi
if [ -n "${RAFT_ADDR:-}" ] && ! given raft-addr "$@"; then set -- -raft-addr "$RAFT_ADDR" "$@"; fi
if [ -n "${HTTP_ADV_ADDR:-}" ] && ! given http-adv-addr "$@"; then set -- -http-adv-addr "$HTTP_ADV_ADDR" "$@"; fi
if [ -n "${HTTP_ADDR:-}" ] && ! given http-addr "$@"; then set -- -http-addr "$HTTP_ADDR" "$@"; fi
given http-addr "$@" || default http-addr=0.0.0.0:4001
given http-adv-addr "$@" || advertise http-adv-addr 4001
given raft-addr "$@" || default raft-addr=0.0.0.0:4002
given raft-adv-addr "$@" || advertise raft-adv-addr 4002
given node-id "$@" || default "node-id=$(hostname)"
if [ -n "${DATA_DIR:-}" ] && ! given data-dir "$@"; then
  set -- "$@" "$DATA_DIR"
else
  default data-dir=/rqlite/file/data
fi
if [ -n "$defaults" ]; then set -- -defaults "$defaults" "$@"; fi

# In Kubernetes a pod's name is known to the others only a while after its start.
delay=${START_DELAY:-}
if [ -z "$delay" ] && [ -n "${KUBERNETES_SERVICE_HOST:-}" ]; then delay=5; fi
if [ -n "$delay" ]; then
  sleep "$delay" &           # in the background: a trap waits for what is in the foreground
  trap 'kill $!; exit 0' TERM INT
  wait $!
fi

exec rqlited "$@"
