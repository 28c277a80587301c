// A producer or a worker of a RabbitMQ quorum queue, with publisher confirms and manual acknowledgements.

#include <string>
#include <string_view>
#include <thread>

#include "tests/bench/processes/load/load.h"
#include "worker/relay/amqp/rabbitmq.h"

namespace penstock::bench_load {
namespace {

constexpr amqp_channel_t kChannel = 1;
const amqp_bytes_t kQueue = amqp_cstring_bytes("bench");

amqp_connection_state_t Connect(int port) {
  amqp_connection_state_t connection = amqp_new_connection();
  Require(amqp_socket_open(amqp_tcp_socket_new(connection), "127.0.0.1", port) == AMQP_STATUS_OK, "cannot connect");
  const amqp_rpc_reply_t login =
      amqp_login(connection, "/", 0, AMQP_DEFAULT_FRAME_SIZE, 0, AMQP_SASL_METHOD_PLAIN, "guest", "guest");
  Require(login.reply_type == AMQP_RESPONSE_NORMAL, "cannot log in");
  Require(amqp_channel_open(connection, kChannel) != nullptr, "cannot open a channel");
  amqp_table_entry_t type{amqp_cstring_bytes("x-queue-type"),
                          {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_cstring_bytes("quorum")}}};
  Require(amqp_queue_declare(connection, kChannel, kQueue, 0, /*durable=*/1, 0, 0, {1, &type}) != nullptr,
          "cannot declare the quorum queue");
  return connection;
}

void Publish(amqp_connection_state_t connection, const std::string& payload) {
  amqp_basic_properties_t properties{};
  properties._flags = AMQP_BASIC_DELIVERY_MODE_FLAG;
  properties.delivery_mode = AMQP_DELIVERY_PERSISTENT;
  const amqp_bytes_t body = amqp_cstring_bytes(payload.c_str());
  Require(amqp_basic_publish(connection, kChannel, amqp_empty_bytes, kQueue, 0, 0, &properties, body) == AMQP_STATUS_OK,
          "cannot publish");
  amqp_method_t confirm;
  Require(amqp_simple_wait_method(connection, kChannel, AMQP_BASIC_ACK_METHOD, &confirm) == AMQP_STATUS_OK,
          "a message was not confirmed");
  amqp_maybe_release_buffers(connection);
}

void Consume(amqp_connection_state_t connection, Recorder& recorder) {
  Require(amqp_basic_qos(connection, kChannel, 0, /*prefetch_count=*/1, 0) != nullptr, "cannot set the prefetch count");
  Require(amqp_basic_consume(connection, kChannel, kQueue, amqp_empty_bytes, 0, 0, 0, amqp_empty_table) != nullptr,
          "cannot consume");
  while (true) {
    amqp_envelope_t envelope;
    Require(amqp_consume_message(connection, &envelope, nullptr, 0).reply_type == AMQP_RESPONSE_NORMAL,
            "cannot receive");
    recorder.Record({static_cast<const char*>(envelope.message.body.bytes), envelope.message.body.len});
    Require(amqp_basic_ack(connection, kChannel, envelope.delivery_tag, 0) == AMQP_STATUS_OK, "cannot acknowledge");
    amqp_destroy_envelope(&envelope);
    amqp_maybe_release_buffers(connection);
  }
}

}  // namespace
}  // namespace penstock::bench_load

int main(int argc, char** argv) {
  namespace load = penstock::bench_load;
  load::Require(argc == 3, "usage: rabbitmq_load produce|work PORT");
  amqp_connection_state_t connection = load::Connect(std::stoi(argv[2]));
  if (std::string_view(argv[1]) == "produce") {
    load::Require(amqp_confirm_select(connection, load::kChannel) != nullptr, "cannot enable publisher confirms");
    load::Produce([&](const std::string& payload) { load::Publish(connection, payload); });
    return 0;
  }
  load::Recorder recorder;
  const std::thread worker([&] { load::Consume(connection, recorder); });
  recorder.Serve();
}
