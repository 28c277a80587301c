# shellcheck shell=bash
# What this machine has to have: Debian 12 or 13 (or what resembles it) and room on the disk.

# Checked while this file is read, because the scripts go on to use GNU tools and a newer Bash than macOS has.
container_advice='build the container image with "docker build -t localhost/penstock ." (see docs/operations/docker.md)'
case $(uname -s) in
  Linux) ;;
  MINGW* | MSYS* | CYGWIN*) fail "this script runs only on Linux. Use Debian in WSL 2, or $container_advice." ;;
  *) fail "this script runs only on Linux. Use a Debian virtual machine, or $container_advice." ;;
esac

# check_system: warns where the package names may not fit.
check_system() {
  local name
  # shellcheck source=/dev/null
  name=$(. /etc/os-release 2>/dev/null && printf '%s %s' "${ID:-unknown}" "${VERSION_ID:-}") || name='unknown '
  if [[ "$name" != 'debian 1'[23] ]]; then
    warn "this script targets Debian 12 and 13, but this machine runs \"${name% }\": package names and versions may differ. Continuing."
  fi
}

# check_disk FOLDER MEGABYTES: fails unless FOLDER's file system has room. What its build folder holds already counts as room.
check_disk() {
  local folder=$1 needed=$2 free built=0
  free=$(($(df --output=avail -k -- "$folder" | tail -n 1) / 1024))
  if ((free < needed)) && [[ -d "$folder/build" ]]; then
    # du fails if another process deletes a file meanwhile, but still prints the total of the rest.
    built=$(du -sm -- "$folder/build" | cut -f 1) || [[ -n $built ]]
  fi
  if ((free + built < needed)); then
    fail "not enough disk space: $folder has $free MB free, but the build needs about $((needed - built)) MB. Free some space and try again."
  fi
}

free_memory_gb() { awk '/^MemAvailable:/ { print int($2 / 1024 / 1024) }' /proc/meminfo; }

# default_jobs: how many compilers may run at once: one a core, and 1 GB of memory each. The CLI's unit takes 2.4 GB.
default_jobs() {
  local cores memory_gb
  cores=$(nproc)
  memory_gb=$(($(free_memory_gb) - 2))
  if ((memory_gb < 1)); then memory_gb=1; fi
  echo $((cores < memory_gb ? cores : memory_gb))
}
