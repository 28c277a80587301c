#ifndef PENSTOCK_WORKER_RELAY_AMQP_RABBITMQ_H_
#define PENSTOCK_WORKER_RELAY_AMQP_RABBITMQ_H_

// rabbitmq-c, whose headers moved in version 0.12.

#if __has_include(<rabbitmq-c/amqp.h>)
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/ssl_socket.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#endif

#include <string_view>

namespace penstock::relay::amqp {

inline amqp_bytes_t ToBytes(std::string_view text) { return {text.size(), const_cast<char*>(text.data())}; }
inline std::string_view ToView(amqp_bytes_t bytes) { return {static_cast<const char*>(bytes.bytes), bytes.len}; }

}  // namespace penstock::relay::amqp

#endif  // PENSTOCK_WORKER_RELAY_AMQP_RABBITMQ_H_
