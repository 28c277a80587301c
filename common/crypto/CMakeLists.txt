penstock_library(penstock_crypto
  SOURCES digest.cc sigv4.cc
  DEPENDS penstock_common
  PRIVATE_DEPENDS OpenSSL::Crypto)
