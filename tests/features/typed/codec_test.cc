#include "client/typed/codec.h"

#include <set>
#include <sstream>

#include "absl/strings/ascii.h"
#include "client/json.h"
#include "gmock/gmock.h"
#include "google/protobuf/struct.pb.h"
#include "google/protobuf/wrappers.pb.h"
#include "gtest/gtest.h"
#include "penstock/v1/task.pb.h"

namespace penstock::codec_test {
namespace {

using google::protobuf::Int64Value;
using ::testing::HasSubstr;

constexpr char kJson[] = "application/json";

struct Line {
  int quantity = 1;
  uint16_t port = 0;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Line, quantity, port)

enum class Currency { kUsd, kEur };
NLOHMANN_JSON_SERIALIZE_ENUM(Currency, {{Currency::kUsd, "usd"}, {Currency::kEur, "eur"}})

struct Upper {
  std::string text;
};
void to_json(nlohmann::json& json, const Upper& value) { json = value.text; }
void from_json(const nlohmann::json& json, Upper& value) {
  value.text = absl::AsciiStrToUpper(json.get<std::string>());
}

template <class T>
std::string UnknownIn(std::string_view data) {
  internal::UnknownData unknown;
  EXPECT_EQ(ValueCodec<T>::Decode(data, kJson, &unknown).status(), absl::OkStatus());
  return unknown.field;
}

template <class T>
std::string ErrorOf(std::string_view data, std::string_view content_type = kJson) {
  return std::string(DecodeValue<T>(data, content_type).status().message());
}

TEST(ValueCodec, ReadsJsonAsProto3Json) {
  EXPECT_EQ(DecodeValue<Int64Value>("100000017", kJson).value().value(), 100000017);
  EXPECT_EQ(DecodeValue<Int64Value>("9007199254740993", "Application/JSON; charset=utf-8").value().value(),
            9007199254740993);
  EXPECT_EQ(DecodeValue<v1::RetryPolicy>(R"({"max_attempts": 3})", kJson).value().max_attempts(), 3);
  EXPECT_TRUE(DecodeValue<google::protobuf::Value>("{}", kJson).value().has_struct_value());
  EXPECT_THAT(ErrorOf<v1::RetryPolicy>(R"({"attempts": 3})"), HasSubstr("attempts"));
  EXPECT_THAT(ErrorOf<std::vector<Int64Value>>("", ""), HasSubstr("empty"));
}

TEST(ValueCodec, RejectsJsonOfAnotherShapeEvenIfUnknownFieldsAreAllowed) {
  internal::UnknownData skipped;
  for (const char* json :
       {"100000017", "[]", "[1]", R"([{"maxAttempts": 1}])", R"("x")", "true", R"({"maxAttempts": "x"})",
        R"({"maxAttempts": 1.5})", R"({"maxAttempts": [1]})", R"({"maxAttempts": {"a": 1}})", "{bad"}) {
    v1::RetryPolicy policy;
    EXPECT_FALSE(internal::DecodeMessage(json, kJson, &policy, &skipped).ok()) << json;
  }
  for (const char* json : {"1.5", "[1]", R"("x")", R"({"id": 7})"}) {
    Int64Value number;
    EXPECT_FALSE(internal::DecodeMessage(json, kJson, &number, &skipped).ok()) << json;
  }
}

TEST(ValueCodec, RejectsOtherFormatsThatWouldParse) {
  EXPECT_THAT(ErrorOf<Int64Value>("100000017", ""), HasSubstr("looks like JSON"));
  EXPECT_THAT(ErrorOf<Int64Value>("hi", "text/plain"), HasSubstr("text/plain"));
  EXPECT_THAT(ErrorOf<Int64Value>("\x08\x07", "application/cbor"), HasSubstr("application/cbor"));
  EXPECT_THAT(ErrorOf<nlohmann::json>("81", "application/x-protobuf"), HasSubstr("application/x-protobuf"));
  Int64Value number;
  google::protobuf::MessageLite* const lite = &number;
  EXPECT_THAT(internal::DecodeMessage("100000017", kJson, lite).ToString(), HasSubstr("lite messages"));
  ASSERT_TRUE(internal::DecodeMessage("\x08\x07", "", lite).ok());
  EXPECT_EQ(number.value(), 7);
}

TEST(ValueCodec, ReadsWhatReleasedProgramsSend) {
  for (const char* type : {"", "application/octet-stream", "application/vnd.acme", "text/plain", kJson}) {
    EXPECT_EQ(DecodeValue<Int64Value>("\x08\x07", type).value().value(), 7) << type;
    EXPECT_EQ(DecodeValue<Int64Value>("\x08\x07\x10\x01", type).value().value(), 7) << type;
    EXPECT_EQ(DecodeValue<nlohmann::json>("7", type).value(), 7) << type;
    for (const char* nothing : {"", "null", "{}"}) EXPECT_EQ(ErrorOf<Int64Value>(nothing, type), "") << type;
  }
  EXPECT_NE(ErrorOf<Int64Value>("\x10\x01", kJson), "");
}

TEST(ValueCodec, EncodesEqualMessagesEqually) {
  for (const char* type : {"", kJson}) {
    std::set<std::string> encodings;
    for (int i = 0; i < 20; ++i) {
      v1::TaskSpec message;
      for (int key = 0; key < 20; ++key) (*message.mutable_headers())[std::to_string((key + i) % 20)] = "v";
      encodings.insert(EncodeValue(message, type).value().data);
    }
    EXPECT_EQ(encodings.size(), 1) << type;
  }
}

// The asan preset omits this case: nlohmann::json casts the number before the codec can check it, which UBSan reports.
TEST(ValueCodec, RejectsADoubleBeyondTheIntegerRange) {
  EXPECT_THAT(ErrorOf<int>("1e30", kJson), HasSubstr("does not fit"));
}

TEST(ValueCodec, RejectsNumbersThatDoNotFit) {
  for (const char* json : {"1.5", "4294967297"}) EXPECT_THAT(ErrorOf<int>(json), HasSubstr("does not fit"));
  EXPECT_THAT(ErrorOf<std::vector<uint64_t>>("[1, -1]"), HasSubstr("value/1: -1"));
  EXPECT_THAT(ErrorOf<Line>(R"({"port": 70000})"), HasSubstr("value/port"));
  EXPECT_THAT(ErrorOf<Line>(R"({"quantity": "x"})"), HasSubstr("must be number"));
  EXPECT_EQ(ErrorOf<int>("2.0"), "");
  EXPECT_EQ(ErrorOf<float>("0.1"), "");
  EXPECT_EQ(ErrorOf<std::set<int>>("[512, 256]"), "");
  EXPECT_EQ(DecodeValue<Line>("", "").value().quantity, 1);
}

TEST(ValueCodec, QuotesStringsOnlyInJson) {
  EXPECT_EQ(EncodeValue<std::string>("a", kJson).value().data, R"("a")");
  EXPECT_EQ(DecodeValue<std::string>(R"("a")", kJson).value(), "a");
  EXPECT_EQ(DecodeValue<std::string>(R"("a")", "").value(), R"("a")");
  EXPECT_THAT(ErrorOf<std::string>("[]"), HasSubstr("not a string"));
}

TEST(ValueCodec, LabelsOnlyUtf8AsText) {
  EXPECT_EQ(EncodeValue<std::string>("12").value().content_type, "text/plain; charset=utf-8");
  EXPECT_EQ(EncodeValue<std::string>("\xff").value().content_type, "");
}

TEST(ValueCodec, RejectsAChangedKind) {
  EXPECT_EQ(ErrorOf<Line>(R"({"quantity": true})"), "value/quantity: must be number, but is boolean");
  for (const char* json : {"1", "true", "[]", "{}"}) EXPECT_THAT(ErrorOf<Currency>(json), HasSubstr("must be string"));
  EXPECT_FALSE(internal::ChangesKind<nlohmann::json>("12", 12));
}

TEST(ValueCodec, ReportsAChangedStringAsUnknown) {
  using Currencies = std::map<std::string, Currency>;
  EXPECT_THAT(UnknownIn<Currencies>(R"({"cur": "chf"})"), HasSubstr("/cur:"));
  EXPECT_THAT(UnknownIn<Currencies>(R"({"cur": null})"), HasSubstr("/cur:"));
  EXPECT_THAT(UnknownIn<std::vector<Currency>>(R"(["usd", "chf"])"), HasSubstr("/1:"));
  EXPECT_EQ(UnknownIn<Currencies>(R"({"cur": "eur"})"), "");
  EXPECT_EQ(UnknownIn<std::set<std::string>>(R"(["b", "a"])"), "");
}

TEST(ValueCodec, RejectsAnUnknownEnumNameButNotANormalizedString) {
  EXPECT_EQ(ErrorOf<std::vector<Currency>>(R"(["usd", "eur"])"), "");
  EXPECT_THAT(ErrorOf<Currency>(R"("chf")"), HasSubstr(R"(/: "chf")"));
  EXPECT_THAT(ErrorOf<std::vector<Currency>>(R"(["usd", "chf"])"), HasSubstr(R"(/1: "chf")"));
  EXPECT_THAT(ErrorOf<std::set<Currency>>(R"(["usd", "chf"])"), HasSubstr(R"(/1: "chf")"));
  EXPECT_EQ(ErrorOf<std::set<Currency>>(R"(["eur", "usd", "eur"])"), "");
  EXPECT_EQ(ErrorOf<std::vector<Upper>>(R"(["usd", "chf"])"), "");
}

TEST(ValueCodec, FindsAnUnknownProtobufEnumNameBehindAnUnknownField) {
  const auto unknown_name = [](std::string_view json) {
    v1::Task task;
    internal::UnknownData unknown;
    EXPECT_EQ(internal::DecodeMessage(json, kJson, &task, &unknown), absl::OkStatus());
    return unknown.enum_name;
  };
  EXPECT_EQ(unknown_name(R"({"surprise": "X", "state": "TASK_STATE_DEAD"})"), "");
  EXPECT_THAT(unknown_name(R"({"surprise": 1, "state": "ASLEEP"})"), HasSubstr("Task.state"));
  EXPECT_THAT(unknown_name(R"({"attempts": [{}, {"outcome": "ASLEEP"}]})"), HasSubstr("ASLEEP"));
}

TEST(ValueCodec, NamesAProtobufStringThatIsNotUtf8) {
  v1::TaskSpec message;
  message.mutable_workflow()->set_name("\xff");
  EXPECT_THAT(EncodeValue(message).status().ToString(), HasSubstr("is not UTF-8"));
  const google::protobuf::MessageLite& lite = message;
  EXPECT_THAT(internal::EncodeMessage(lite).status().ToString(), HasSubstr("is not UTF-8"));
  const StepValue binary{message.SerializeAsString(), "application/x-protobuf"};
  EXPECT_THAT(ErrorOf<v1::TaskSpec>(binary.data, binary.content_type), HasSubstr("Workflow.name is not UTF-8"));
  EXPECT_THAT(EncodeValue(message, kJson).status().ToString(), HasSubstr("Workflow.name is not UTF-8"));
}

TEST(TaskIdStream, WritesTheTextForm) {
  std::ostringstream out;
  out << TaskId(12345);
  EXPECT_EQ(out.str(), TaskId(12345).ToString());
}

}  // namespace
}  // namespace penstock::codec_test
