penstock_library(penstock_oidc
  SOURCES token_cache.cc
  COLD claims.cc discovery.cc jwt.cc key_set.cc key_store.cc provider.cc verifier.cc
  DEPENDS penstock_access penstock_common absl::flat_hash_map)
target_include_directories(penstock_oidc SYSTEM PUBLIC $<BUILD_INTERFACE:${NLOHMANN_JSON_INCLUDE_DIR}>)

if(PENSTOCK_BUILD_PROGRAMS AND PENSTOCK_BUILD_OIDC)
  penstock_library(penstock_oidc_backend
    SOURCES COLD backend.cc cjose_key.cc curl_fetch.cc
    DEPENDS penstock_oidc
    PRIVATE_DEPENDS penstock_http_client OpenSSL::Crypto PkgConfig::PENSTOCK_CJOSE)
elseif(PENSTOCK_BUILD_PROGRAMS)
  penstock_library(penstock_oidc_backend SOURCES COLD no_backend.cc DEPENDS penstock_oidc)
endif()
