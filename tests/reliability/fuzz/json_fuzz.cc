// The direct JSON reader and writer agree with Protobuf's on every request and response type of the API. The input
// seeds the choice of type, fields and values. web_fuzz.cc covers arbitrary text.

#include <initializer_list>
#include <memory>
#include <random>
#include <string>

#include "broker/api/methods.h"
#include "broker/web/fast_writer.h"
#include "common/json/fast_reader.h"
#include "google/protobuf/text_format.h"
#include "google/protobuf/util/json_util.h"
#include "tests/reliability/fuzz/fuzz_input.h"

namespace penstock::broker {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// In Protobuf's text format.
std::string RandomScalar(const FieldDescriptor& field, std::mt19937& random) {
  const auto pick = [&random](std::initializer_list<const char*> all) { return all.begin()[random() % all.size()]; };
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_STRING:
      if (random() % 16 == 0) return pick({R"("<")", R"("\n")", R"("\177")", R"("\342\200\250")"});
      return pick({R"("")", R"("a")", R"("null")", R"("a longer \"text\" \\ /&='~???")"});
    case FieldDescriptor::CPPTYPE_BOOL:
      return pick({"true", "false"});
    case FieldDescriptor::CPPTYPE_ENUM:
      return pick({"0", "1", "2", "99"});
    case FieldDescriptor::CPPTYPE_DOUBLE:
    case FieldDescriptor::CPPTYPE_FLOAT:
      return pick({"0", "-0.0", "1", "0.1", "0.30000000000000004", "1e15", "1e-5", "-1e300", "inf", "nan"});
    case FieldDescriptor::CPPTYPE_INT32:
      return pick({"0", "1", "1000", "500000000", "999999999", "-2147483648"});
    case FieldDescriptor::CPPTYPE_INT64:
      return pick({"0", "1", "1800000000", "4294967295", "-1", "9223372036854775807"});
    case FieldDescriptor::CPPTYPE_UINT32:
      return pick({"0", "1", "4294967295"});
    default:
      return pick({"0", "1", "18446744073709551615"});
  }
}

void FillRandomly(int depth, std::mt19937& random, Message* message) {
  const google::protobuf::Descriptor& type = *message->GetDescriptor();
  const google::protobuf::Reflection& reflection = *message->GetReflection();
  if (depth == 0 || type.field_count() == 0) return;
  for (auto left = random() % 6; left > 0; --left) {
    const FieldDescriptor* field = type.field(std::uniform_int_distribution<int>(0, type.field_count() - 1)(random));
    for (int count = field->is_repeated() ? 2 : 1; count > 0; --count) {
      if (field->message_type() == nullptr) {
        FUZZ_CHECK(
            google::protobuf::TextFormat::ParseFieldValueFromString(RandomScalar(*field, random), field, message));
      } else {
        FillRandomly(
            depth - 1, random,
            field->is_repeated() ? reflection.AddMessage(message, field) : reflection.MutableMessage(message, field));
      }
    }
  }
}

void CheckSameText(const std::string& direct, const std::string& expected) {
  if (direct != expected) std::fprintf(stderr, "direct:   %s\nexpected: %s\n", direct.c_str(), expected.c_str());
  FUZZ_CHECK(direct == expected);
}

void CompareCodecs(const Message& prototype, std::mt19937& random) {
  const std::unique_ptr<Message> filled(prototype.New());
  const std::unique_ptr<Message> message(prototype.New());
  FillRandomly(/*depth=*/5, random, filled.get());
  FUZZ_CHECK(message->ParseFromString(filled->SerializeAsString()));  // removes duplicate map keys
  std::string json;
  const bool valid = google::protobuf::util::MessageToJsonString(*message, &json).ok();
  if (std::string direct; web::TryWriteFast(*message, &direct)) CheckSameText(direct, json);
  const std::unique_ptr<Message> direct(prototype.New());
  if (!valid || !api_json::TryReadFast(json, direct.get())) return;
  FUZZ_CHECK(google::protobuf::util::JsonStringToMessage(json, message.get()).ok());
  CheckSameText(direct->DebugString(), message->DebugString());
}

}  // namespace
}  // namespace penstock::broker

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  std::seed_seq seed(data, data + size);
  std::mt19937 random(seed);
  const auto& methods = penstock::broker::Methods();
  const penstock::broker::Method& method = methods[random() % methods.size()];
  penstock::broker::CompareCodecs(*method.request, random);
  penstock::broker::CompareCodecs(*method.response, random);
  return 0;
}
