# What ./dev installs, chosen by what the system's apt offers. Sourced by ./dev, which defines say and die.
#
# A package may be given as 'a | b'. Nothing is installed unless everything is available.
rust_min=1.88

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

is_installed() {
  local package
  for package in ${1//|/}; do
    [[ $(dpkg-query -W -f '${Status}' "$package" 2> /dev/null) == *'ok installed'* ]] && return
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

cannot_install() {
  die "nothing was installed, because this system ($(os_release PRETTY_NAME)) does not offer:$(printf '\n  %s' "$@")
Debian 12 and 13 are supported. Elsewhere, install the equivalents and see docs/design/building.md."
}

# The mirror of Debian's main archive that apt uses.
debian_mirror() {
  # shellcheck disable=SC2016 # apt expands it
  apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | sed -n '1s|/$||p'
}

# ---- Rust

rust_ok() {
  command -v rustc > /dev/null && command -v cargo > /dev/null &&
    at_least "$rust_min" "$(rustc --version 2> /dev/null | awk '{print $2}')"
}

# Ubuntu's recent compilers are not on PATH.
find_rust() {
  local directory
  for directory in /usr/lib/rust-1.*/bin; do rust_ok || [ ! -d "$directory" ] || PATH=$directory:$PATH; done
}

# What follows "rustc" in the name of a package that is recent enough: nothing, -web or -1.89.
offered_rust() {
  local package
  for package in rustc rustc-web $(apt-cache pkgnames rustc-1. | grep -E '^rustc-1\.[0-9]+$' | sort -rV); do
    if at_least "$rust_min" "$(offered_version "$package")"; then
      echo "${package#rustc}"
      return
    fi
  done
  return 1
}

# Debian publishes recent compilers among its security updates. The source stays only if the command then succeeds.
add_security_updates() { # PURPOSE COMMAND...
  local suite mirror list=${RQ_APT_SOURCES:-/etc/apt/sources.list.d}
  suite=$(os_release VERSION_CODENAME)-security mirror=$(debian_mirror)
  list+=/$suite.list
  [ "$(os_release ID)" = debian ] && [[ $mirror == */debian ]] && [ ! -e "$list" ] || return 0
  say "adding $suite to apt's sources, for $1"
  echo "deb $mirror-security $suite main" | as_root tee "$list" > /dev/null
  apt_get update && "${@:2}" > /dev/null && return
  as_root rm "$list"
}

# ---- installing

# In the arguments, RUST stands for the suffix of offered_rust.
install_packages() {
  local wanted missing=() chosen=() absent=() rust=''
  for wanted in "$@"; do is_installed "$wanted" || missing+=("$wanted"); done
  [ ${#missing[@]} != 0 ] || return 0
  command -v apt-get > /dev/null || cannot_install "${missing[@]//RUST/ $rust_min or later}"
  apt_get update
  for wanted in "${missing[@]}"; do
    [[ $wanted == *RUST* ]] || chosen+=("$(first_offered "$wanted")") || absent+=("$wanted")
  done
  if [[ ${missing[*]} == *RUST* ]]; then
    [ ${#absent[@]} != 0 ] || offered_rust > /dev/null || add_security_updates "Rust $rust_min or later" offered_rust
    rust=$(offered_rust) || absent+=("rustc and cargo $rust_min or later")
    for wanted in "${missing[@]}"; do [[ $wanted != *RUST* ]] || chosen+=("${wanted//RUST/$rust}"); done
  fi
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
  if [[ " $* " == *' all '* ]]; then # any version of these will do
    command -v npm > /dev/null || wanted+=(npm)
    command -v go > /dev/null || wanted+=(golang-go)
    command -v javac > /dev/null || wanted+=(default-jdk-headless)
  fi
  find_rust
  rust_ok || wanted+=(rustcRUST cargoRUST)
  install_packages "${wanted[@]}"
  find_rust
  rust_ok || die "rustc $rust_min or later is needed, but the one on PATH is: $(rustc --version 2>&1)"
}

install_linters() {
  has_linters || return 0
  local tidy=clang-tidy-22
  is_installed $tidy || { apt_get update && first_offered $tidy > /dev/null; } || add_security_updates $tidy first_offered $tidy
  install_missing lint
  # Those of Rust must be of the same toolchain as rustc.
  cargo clippy --version > /dev/null 2>&1 && rustfmt --version > /dev/null 2>&1 && return
  if command -v rustup > /dev/null; then
    rustup component add clippy rustfmt
  else
    install_packages rustRUST-clippy rustfmtRUST
  fi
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
  [ ! -d "$(rustc --print target-libdir --target $target)" ] || return 0
  command -v rustup > /dev/null && rustup target add $target && return
  install_packages rustcRUST cargoRUST libstd-rustRUST-dev:arm64
  PATH=/usr/bin:$PATH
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
