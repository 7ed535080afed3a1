# How ./dev builds and packages. Sourced by ./dev after system.bash. docs/design/building.md has the reasons and the times.

# One compiler for each core, and for each 1.5 GiB of memory.
build_jobs() {
  local jobs=${CMAKE_BUILD_PARALLEL_LEVEL:-}
  [ -n "$jobs" ] || jobs=$(awk -v cores="$(nproc)" '/^MemTotal:/ {
    fit = int($2 / 1572864); print (fit < 1 ? 1 : fit < cores ? fit : cores) }' /proc/meminfo)
  echo "$jobs"
}

# Prints how long it takes to build the server and one more file, unless they exist.
# shellcheck disable=SC2120 # ./dev passes the arguments
print_estimate() { # [FILE CPU_MINUTES]
  local minutes=0 jobs
  [ -e build/release/bin/rqlited ] || minutes=23
  [ $# = 0 ] || [ -e "build/release/$1" ] || minutes=$((minutes + $2))
  jobs=$(build_jobs)
  [ $minutes = 0 ] || say "the first build takes about $((minutes / jobs + 2)) minutes with $jobs jobs; twice that on slow cores"
}

# With huge pages and larger caches in malloc, a compiler takes a tenth less time. The scripts that run both compilers
# and servers apply the variable to the compilers only.
export RQ_FAST_MALLOC=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864:glibc.malloc.tcache_count=1000
with_fast_malloc() { GLIBC_TUNABLES=$RQ_FAST_MALLOC "$@"; }

run_cmake() {
  local output
  output=$(cmake "$@" 2>&1) || die "CMake failed:"$'\n'"$output"
}

# The preset release uses clang, or the compiler that CXX last named. The others use GCC unless they name their own.
configure() { # PRESET [VARIABLE=VALUE...]
  local preset=$1 directory=build/$1 compiler=g++ previous setting
  shift
  previous=$(cat "$directory/compiler" 2> /dev/null) || true
  [ "$preset" != release ] || compiler=${CXX:-${previous:-clang++-22}}
  [ -n "${CXX:-}" ] || compiler=${compiler/clang++-19/clang++-22} # the default of earlier versions
  if [ "$compiler" = clang++-22 ]; then install_missing build clang; else install_missing build; fi
  command -v "${compiler%% *}" > /dev/null || die "the compiler $compiler was not found; check CXX"
  [ "$preset" != release-arm64 ] || install_arm64
  if [ "$compiler" != "$previous" ] || [ ! -f "$directory/build.ninja" ]; then
    say "configuring; the first time it fetches the pinned crates"
    rm -f "$directory/compiler"
    CXX=$compiler run_cmake --fresh --preset "$preset" "${@/#/-D}"
    echo "$compiler" > "$directory/compiler"
  fi
  for setting in "$@"; do
    grep -qx "${setting/=/:[A-Z]*=}" "$directory/CMakeCache.txt" || run_cmake "$directory" "${@/#/-D}"
  done
  python3 -B tools/unity.py "$directory/units.cmake" # edits can change the groups; CMake then runs again
}

# apt gives an upgraded header the modification time of its package, so ninja may see no change, while clang refuses
# the precompiled header. The time of the last status change reveals the upgrade.
remove_stale_precompiled_headers() { # DIRECTORY
  local file changed
  for file in "$1"/CMakeFiles/*/*.pch; do
    [ -e "$file" ] || continue
    # shellcheck disable=SC2185 # find reads the paths from its input
    changed=$(ninja -C "$1" -t deps "${file#"$1"/}" | sed -n 's|^  */|/|p' | tr '\n' '\0' |
      find -files0-from - -cnewer "$file" 2>&1) || true # a missing header has changed too
    [ -z "$changed" ] || rm "$file"
  done
}

compile() { # PRESET TARGET...
  remove_stale_precompiled_headers "build/$1"
  NINJA_STATUS='[%f of %t, %e s] ' with_fast_malloc cmake --build "build/$1" -j "$(build_jobs)" --target "${@:2}"
}

build() { # TARGET...
  print_estimate
  configure release
  compile release "$@"
}

# The tests are added to the directory of ./dev run, and link its objects.
configure_tests() {
  install_missing build basic
  configure release RQ_TESTS=ON RQ_SECOND_ENGINE=ON
}

build_for_tests() { # TARGET...
  print_estimate
  configure_tests
  compile release "$@"
}

build_all_tests() {
  install_missing all
  install_linters
  unpack_nginx
  unpack_proxies
  unpack_postgresql
  compile release all {rqlited,rqlite,rqbench}_static
}

build_instrumented() { # PRESET TARGET...
  install_missing build basic all
  configure "$1"
  compile "$@"
}

# Builds an instrumented server and runs a load on it, unless that was done for these sources.
record_profile() {
  local directory=build/release-optimized sources
  install_missing build
  sources=$({ find src cmake bench/train.py Cargo.* CMakeLists.txt -type f | sort | xargs -d '\n' sha256sum; g++ --version; } | sha256sum)
  [ "$(cat $directory/profiled 2> /dev/null)" != "$sources" ] || return 0
  say "the server is built twice, to optimize it with a profile: more than an hour of CPU time"
  install_packages iproute2 openssl wrk
  rm -f $directory/profiled
  configure release-optimized RQ_PROFILE=generate
  compile release-optimized rqlited stalls tpcb
  find $directory -name '*.gcda' -delete
  RQ_BIN=$PWD/$directory/bin tools/isolated python3 -B bench/train.py
  echo "$sources" > $directory/profiled
}

# Fills the directory that the packages carry. build/release/package also gets the wheel, the jars and the npm package.
build_drivers() { # DIRECTORY
  local drivers=$1 package=build/release/package name
  install_python_packages
  # The drivers also support Debian's versions.
  command -v javac > /dev/null || install_packages default-jdk-headless
  command -v mvn > /dev/null || install_packages maven
  command -v npm > /dev/null || install_packages npm
  rm -rf "$drivers" build/release/python $package/*.whl # the wheel's name has the version
  mkdir -p "$drivers" $package
  cp -r clients/python build/release/python # setuptools writes into its source
  python3 -m pip wheel -q --no-build-isolation --no-index -w "$drivers" build/release/python
  clients/typescript/build "$drivers/rqlitepp.tgz"
  cp -r clients/go "$drivers/go"
  clients/java/publish "$drivers/maven"
  cp "$drivers"/*.{whl,tgz} $package
  for name in rqlitepp-{jdbc,hibernate,spring-boot-starter}; do
    cp "$drivers/maven/rqlitepp/$name"/*/*[0-9].jar "$package/$name.jar"
  done
}

# The revision is the time of the commit, so that apt can order the packages. All architectures end in one directory.
pack_for_debian() {  # preset
  local revision package
  revision=$(TZ=UTC git log -1 --date=format-local:%Y%m%d%H%M%S --format=%cd 2> /dev/null) || revision=$(date -u +%Y%m%d%H%M%S)
  (cd "build/$1" && cpack -B deb -D "CPACK_DEBIAN_PACKAGE_RELEASE=$revision" > cpack.log 2>&1) ||
    { cat "build/$1/cpack.log"; exit 1; }
  package=$(echo "build/$1"/deb/*.deb)
  mkdir -p build/release/package
  rm -f build/release/package/rqlite_*_"${package##*_}"
  mv "$package" build/release/package/
  [ "$1" = release ] || cp "build/$1"/package/*.tar.gz build/release/package/
}
