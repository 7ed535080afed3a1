# What ./dev installs, chosen by what the system's apt offers. Sourced by ./dev, which defines say and die.
#
# A package may be given as 'a | b'. Nothing is installed unless everything is available.

native_architecture=$(dpkg --print-architecture 2> /dev/null) || true

as_root() {
  if [ "$(id -u)" = 0 ]; then "$@"; else
    command -v sudo > /dev/null || die "packages are missing, and installing them requires root or sudo: $*"
    sudo "$@"
  fi
}

# Waits for another installation, such as the unattended upgrade of a new machine.
apt_get() { as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq -o Dpkg::Use-Pty=0 -o DPkg::Lock::Timeout=600 "$@"; }

# shellcheck source=/dev/null
os_release() { (. "${RQ_OS_RELEASE:-/etc/os-release}" && echo "${!1:-}") 2> /dev/null || true; }

at_least() { [ "$(printf '%s\n%s\n' "$1" "$2" | sort -V | head -n 1)" = "$1" ]; }

# A package of another architecture counts only if the name says so, as in libssl-dev:arm64.
is_installed() {
  local package architecture
  for package in ${1//|/}; do
    [[ $package == *:* ]] && architecture=${package#*:} || architecture=$native_architecture
    dpkg-query -W -f '${Status} ${Architecture}\n' "$package" 2> /dev/null |
      grep -xE ".* ok installed ($architecture|all)" > /dev/null && return
  done
  return 1
}

offered_version() { LC_ALL=C apt-cache policy "$1" 2> /dev/null | sed -nE '0,/Candidate:/s/^ *Candidate: ([0-9].*)/\1/p'; }

first_offered() {
  local package
  for package in ${1//|/}; do
    [ -z "$(offered_version "$package")" ] || { echo "$package"; return; }
  done
  return 1
}

all_offered() {
  local wanted
  for wanted in "$@"; do first_offered "$wanted" > /dev/null || return; done
}

cannot_install() {
  die "nothing was installed, because this system ($(os_release PRETTY_NAME)) does not offer:$(printf '\n  %s' "$@")
Debian 12 and 13 are supported. Elsewhere, install the equivalents and see docs/design/building.md."
}

# The mirror of Debian's main archive that apt uses.
debian_mirror() {
  # shellcheck disable=SC2016 # apt expands it
  apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | sed -n '1s|/$||p'
}

# Debian publishes recent compilers among its security updates. The source stays only if all packages are then offered.
add_security_updates() { # PACKAGE...
  local suite mirror list=${RQ_APT_SOURCES:-/etc/apt/sources.list.d}
  suite=$(os_release VERSION_CODENAME)-security mirror=$(debian_mirror)
  list+=/$suite.list
  [ "$(os_release ID)" = debian ] && [[ $mirror == */debian ]] && [ ! -e "$list" ] || return 0
  say "adding $suite to apt's sources"
  echo "deb $mirror-security $suite main" | as_root tee "$list" > /dev/null
  apt_get update && all_offered "$@" && return
  as_root rm "$list"
}

install_packages() {
  local wanted missing=() chosen=() absent=()
  for wanted in "$@"; do is_installed "$wanted" || missing+=("$wanted"); done
  [ ${#missing[@]} != 0 ] || return 0
  command -v apt-get > /dev/null || cannot_install "${missing[@]}"
  apt_get update
  all_offered "${missing[@]}" || add_security_updates "${missing[@]}"
  for wanted in "${missing[@]}"; do chosen+=("$(first_offered "$wanted")") || absent+=("$wanted"); done
  [ ${#absent[@]} = 0 ] || cannot_install "${absent[@]}"
  say "installing: ${chosen[*]}"
  apt_get install -y --no-install-recommends "${chosen[@]}" > /dev/null
  hash -r
}

# The verdicts of linters depend on their versions, so those of Debian 12 count.
has_linters() { [ "$(os_release ID) $(os_release VERSION_ID)" = 'debian 12' ]; }

install_missing() { # SECTION... of tools/packages.txt
  local wanted=() line section=''
  while read -r line; do
    case $line in
      '' | \#*) ;;
      \[*) section=${line:1:-1} ;;
      *) [[ " $* " != *" $section "* ]] || wanted+=("$line") ;;
    esac
  done < tools/packages.txt
  # cargo needs root certificates; a machine that has a bundle of its own keeps it as it is.
  [ -s /etc/ssl/certs/ca-certificates.crt ] || wanted+=(ca-certificates)
  install_packages "${wanted[@]}"
  install_build_toolchains
  [[ " $* " == *' all '* ]] || return 0
  require "The tests of the drivers need them." go javac mvn node
  install_python_packages
}

install_linters() {
  has_linters || return 0
  install_missing lint
  # Those of Rust must be of the same toolchain as rustc.
  cargo clippy --version > /dev/null 2>&1 && rustfmt --version > /dev/null 2>&1 && return
  rustup component add clippy rustfmt
}

# The compilers and libraries that build for arm64 on another architecture.
install_arm64() {
  local wanted=(g++-aarch64-linux-gnu) library target=aarch64-unknown-linux-gnu
  [ "$(os_release ID)" = debian ] || die "building for arm64 on another architecture requires Debian"
  if [[ $(dpkg --print-foreign-architectures) != *arm64* ]]; then
    say "adding the architecture arm64 to dpkg"
    as_root dpkg --add-architecture arm64
  fi
  for library in libc-ares libcrypt libedit libminizip libnghttp2 libprotobuf libre2 libssl libxxhash libzstd zlib1g; do
    wanted+=("$library-dev:arm64")
  done
  install_packages "${wanted[@]}"
  [ -d "$(rustc --print target-libdir --target $target)" ] || rustup target add $target
}

# Unpacks packages into a new directory. Installing them would also start a server.
unpack_packages() { # DIRECTORY PACKAGE...
  local directory=$1 package
  shift
  say "unpacking $* into $directory"
  rm -rf "$directory.tmp"
  mkdir -p "$directory.tmp"
  (
    cd "$directory.tmp" || exit
    apt-get -qq download "$@" 2> /dev/null || { apt_get update && apt-get -qq download "$@"; }
    for package in ./*.deb; do dpkg-deb -x "$package" .; done
    rm ./*.deb
  )
  mv "$directory.tmp" "$directory"
}

# A test runs examples/nginx.
unpack_nginx() {
  [ -x build/debian/nginx/usr/sbin/nginx ] || [ -x /usr/sbin/nginx ] || unpack_packages build/debian/nginx nginx
}

# A test runs examples/proxies.
unpack_proxies() {
  [ ! -d build/debian/proxies ] || return 0
  first_offered haproxy > /dev/null || apt_get update
  # shellcheck disable=SC2046 # one package per word
  install_packages $(LC_ALL=C apt-cache depends haproxy nginx | awk '/^ *Depends: lib/ { print $2 }')
  unpack_packages build/debian/proxies haproxy nginx libnginx-mod-stream
}

# For the benchmark and the test of rqlite-pg-import.
unpack_postgresql() {
  compgen -G '/usr/lib/postgresql/*/bin/postgres' > /dev/null && return
  install_packages 'libicu72 | libicu74 | libicu76' libpq5 'libreadline8t64 | libreadline8' libxml2 tzdata
  [ ! -d build/debian/postgresql ] || return 0
  local server versions='postgresql-15 | postgresql-16 | postgresql-17'
  first_offered "$versions" > /dev/null || apt_get update
  server=$(first_offered "$versions") || cannot_install "$versions"
  unpack_packages build/debian/postgresql "$server" "${server/-/-client-}"
}
