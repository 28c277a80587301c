# shellcheck shell=bash
# Debian packages made by CPack of what a preset has built: cmake/PenstockPackages.cmake says what is in them.

# package_version BUILD_DIR: the project's version, with the time of the last commit behind it: apt takes only what is newer.
package_version() {
  local version time
  version=$(sed -n 's/^CMAKE_PROJECT_VERSION:STATIC=//p' "$1/CMakeCache.txt")
  # Not the number of commits, which a shallow clone does not know. Without git: a released archive.
  time=$(TZ=UTC git -c safe.directory='*' -C "$root" log -1 --format=%cd --date=format-local:%Y%m%d.%H%M%S 2>/dev/null) || true
  printf '%s%s\n' "$version" "${time:+"+$time"}"
}

# make_packages BUILD_DIR VERSION FOLDER: leaves them in FOLDER, and no older ones.
make_packages() {
  local build=$1 version=$2 folder=$3 log="$root/build/logs/package.log" work maintainer=() status=0
  work=$(mktemp -d -- "$root/build/packages.XXXXXX") || return 1
  if [[ -n "${DEBEMAIL:-}" ]]; then
    maintainer=(-D "CPACK_PACKAGE_CONTACT=${DEBFULLNAME:-Penstock maintainers} <$DEBEMAIL>")
  fi
  # The lists of what `cmake --install --component` installed, for uninstall.cmake: CPack would write its own over them.
  mkdir -- "$work/lists"
  find "$build" -maxdepth 1 -name 'install_manifest_*.txt' -exec mv -t "$work/lists" -- {} +
  (umask 022 && cpack --config "$build/CPackConfig.cmake" -B "$work" -D "CPACK_PACKAGE_VERSION=$version" \
    "${maintainer[@]}") >"$log" 2>&1 || status=1
  rm -f -- "$build"/install_manifest_*.txt
  find "$work/lists" -type f -exec mv -t "$build" -- {} +
  if ((status != 0)); then
    rm -rf -- "$work"
    tail -n 20 "$log" | indent >&2
    if grep -q 'No space left on device' "$log"; then
      complain "not enough disk space for the packages: $(df --output=avail -h -- "$root/build" | tail -n 1 | tr -d ' ') free."
    else
      complain "CPack failed: see the error above, or the full log in $log."
    fi
    return 1
  fi
  mkdir -p -- "$folder"
  rm -f -- "$folder"/penstock{,-broker,-worker,-relay}_*.deb "$folder"/libpenstock-dev_*.deb
  mv -- "$work"/*.deb "$folder"
  rm -rf -- "$work"
  (cd -- "$folder" && du -h -- *.deb) | indent
}
