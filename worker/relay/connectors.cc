#include "worker/relay/connectors.h"

#include "worker/relay/amqp/config.h"
#include "worker/relay/kafka/config.h"
#include "worker/relay/outbox/config.h"
#include "worker/relay/redis/config.h"

namespace penstock::relay {

std::vector<Connector<SourceFunction>> SourceConnectors() {
  return {
      {"postgres", outbox::ReadPostgresSource},
      {"mysql", outbox::ReadMysqlSource},
      {"sqlite", outbox::ReadSqliteSource},
      {"kafka", kafka::ReadSource},
      {"redis", redis::ReadSource},
      {"amqp", amqp::ReadSource},
  };
}

std::vector<Connector<HandlerSetup>> HandlerConnectors() {
  return {{"kafka", kafka::ReadHandler}, {"amqp", amqp::ReadHandler}};
}

}  // namespace penstock::relay
