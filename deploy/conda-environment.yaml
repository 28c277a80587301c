# Current versions of the libraries, for the preset `conda`. CONTRIBUTING.md has the commands.
# The preset defines NDEBUG, because code without it does not link with conda-forge's Abseil.
channels: [conda-forge, nodefaults]
dependencies:
  - gxx_linux-64=16
  - sysroot_linux-64=2.28
  - pkg-config
  - libgrpc
  - rocksdb
  - spdlog>=1.15
  - cli11
  - expat
  - gmock
  - gnutls
  - gtest
  - jemalloc
  - libcurl
  - libmicrohttpd
  - libutf8proc
  - nlohmann_json
  - prometheus-cpp
  - re2
  - sqlite
  - xxhash
  - yaml-cpp
  - zlib
