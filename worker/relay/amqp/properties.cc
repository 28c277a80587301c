#include "worker/relay/amqp/properties.h"

#include <cmath>
#include <map>
#include <memory>
#include <span>

#include "nlohmann/json.hpp"

namespace penstock::relay::amqp {
namespace {

// A frame has room for enough levels to overflow the stack in the conversion to JSON.
constexpr int kHeaderDepthMax = 32;

bool IsDeeperThan(const amqp_field_value_t& field, int levels) {
  if (levels < 0) return true;
  for (int i = 0; field.kind == AMQP_FIELD_KIND_ARRAY && i < field.value.array.num_entries; ++i) {
    if (IsDeeperThan(field.value.array.entries[i], levels - 1)) return true;
  }
  for (int i = 0; field.kind == AMQP_FIELD_KIND_TABLE && i < field.value.table.num_entries; ++i) {
    if (IsDeeperThan(field.value.table.entries[i].value, levels - 1)) return true;
  }
  return false;
}

nlohmann::json FieldToJson(const amqp_field_value_t& field) {
  const auto& value = field.value;
  switch (field.kind) {
    case AMQP_FIELD_KIND_BOOLEAN:
      return value.boolean != 0;
    case AMQP_FIELD_KIND_I8:
      return value.i8;
    case AMQP_FIELD_KIND_U8:
      return value.u8;
    case AMQP_FIELD_KIND_I16:
      return value.i16;
    case AMQP_FIELD_KIND_U16:
      return value.u16;
    case AMQP_FIELD_KIND_I32:
      return value.i32;
    case AMQP_FIELD_KIND_U32:
      return value.u32;
    case AMQP_FIELD_KIND_I64:
      return value.i64;
    case AMQP_FIELD_KIND_U64:
    case AMQP_FIELD_KIND_TIMESTAMP:
      return value.u64;
    case AMQP_FIELD_KIND_F32:
      return value.f32;
    case AMQP_FIELD_KIND_F64:
      return value.f64;
    case AMQP_FIELD_KIND_DECIMAL:
      return static_cast<int32_t>(value.decimal.value) / std::pow(10.0, value.decimal.decimals);
    case AMQP_FIELD_KIND_UTF8:
    case AMQP_FIELD_KIND_BYTES:
      return std::string(ToView(value.bytes));
    case AMQP_FIELD_KIND_ARRAY: {
      nlohmann::json array = nlohmann::json::array();
      for (int i = 0; i < value.array.num_entries; ++i) array.push_back(FieldToJson(value.array.entries[i]));
      return array;
    }
    case AMQP_FIELD_KIND_TABLE: {
      nlohmann::json object = nlohmann::json::object();
      for (int i = 0; i < value.table.num_entries; ++i) {
        object[std::string(ToView(value.table.entries[i].key))] = FieldToJson(value.table.entries[i].value);
      }
      return object;
    }
    default:
      return nullptr;
  }
}

std::span<amqp_table_entry_t> HeaderEntries(const amqp_basic_properties_t& properties) {
  if ((properties._flags & AMQP_BASIC_HEADERS_FLAG) == 0) return {};
  return {properties.headers.entries, static_cast<size_t>(properties.headers.num_entries)};
}

}  // namespace

std::string MessageId(const amqp_basic_properties_t& properties) {
  return (properties._flags & AMQP_BASIC_MESSAGE_ID_FLAG) != 0 ? std::string(ToView(properties.message_id)) : "";
}

absl::StatusOr<messages::Headers> ToHeaders(const amqp_basic_properties_t& properties) {
  messages::Headers headers;
  for (const amqp_table_entry_t& entry : HeaderEntries(properties)) {
    if (IsDeeperThan(entry.value, kHeaderDepthMax)) return absl::InvalidArgumentError("a header is nested too deeply");
    const nlohmann::json value = FieldToJson(entry.value);
    headers.emplace_back(std::string(ToView(entry.key)),
                         value.is_string() ? value.get<std::string>()
                                           : value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  }
  const auto add = [&](amqp_flags_t flag, const char* name, const amqp_bytes_t& value) {
    if ((properties._flags & flag) != 0) headers.emplace_back(name, std::string(ToView(value)));
  };
  add(AMQP_BASIC_CONTENT_TYPE_FLAG, "content-type", properties.content_type);
  add(AMQP_BASIC_CONTENT_ENCODING_FLAG, "content-encoding", properties.content_encoding);
  add(AMQP_BASIC_MESSAGE_ID_FLAG, "amqp-message-id", properties.message_id);
  add(AMQP_BASIC_CORRELATION_ID_FLAG, "amqp-correlation-id", properties.correlation_id);
  add(AMQP_BASIC_REPLY_TO_FLAG, "amqp-reply-to", properties.reply_to);
  add(AMQP_BASIC_TYPE_FLAG, "amqp-type", properties.type);
  add(AMQP_BASIC_APP_ID_FLAG, "amqp-app-id", properties.app_id);
  return headers;
}

bool FitsFrame(const amqp_basic_properties_t& properties, size_t payload_max) {
  constexpr size_t kContentHeaderBytes = 12;
  const size_t size = payload_max - kContentHeaderBytes;
  const auto buffer = std::make_unique_for_overwrite<char[]>(size);
  auto* decoded = const_cast<amqp_basic_properties_t*>(&properties);
  return amqp_encode_properties(AMQP_BASIC_CLASS, decoded, {size, buffer.get()}) >= 0;
}

int ShrinkToFrame(amqp_basic_properties_t* properties, size_t payload_max) {
  if (FitsFrame(*properties, payload_max)) return 0;
  const std::span<amqp_table_entry_t> entries = HeaderEntries(*properties);
  std::string buffer(payload_max, '\0');
  std::multimap<size_t, amqp_table_entry_t> by_size;
  for (amqp_table_entry_t& entry : entries) {
    amqp_table_t table = {1, &entry};
    size_t size = 0;
    if (amqp_encode_table(ToBytes(buffer), &table, &size) == AMQP_STATUS_OK) by_size.emplace(size, entry);
  }
  constexpr size_t kOtherPropertiesMax = 3'000;  // ten short strings, and some numbers
  size_t used = kOtherPropertiesMax;
  int kept = 0;
  for (const auto& [size, entry] : by_size) {
    used += size;
    if (used <= payload_max) entries[kept++] = entry;
  }
  properties->headers.num_entries = kept;
  return static_cast<int>(entries.size()) - kept;
}

void PrepareForRejectsQueue(amqp_basic_properties_t* properties) {
  properties->_flags &= ~static_cast<amqp_flags_t>(AMQP_BASIC_EXPIRATION_FLAG | AMQP_BASIC_USER_ID_FLAG);
  properties->_flags |= AMQP_BASIC_DELIVERY_MODE_FLAG;
  properties->delivery_mode = AMQP_DELIVERY_PERSISTENT;
  for (amqp_table_entry_t& entry : HeaderEntries(*properties)) {
    if (ToView(entry.key) == "CC") entry.key = ToBytes("cc");  // RabbitMQ routes only by the uppercase name
  }
}

}  // namespace penstock::relay::amqp
