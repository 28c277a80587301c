#include "common/secret_file.h"

#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "gtest/gtest.h"

namespace penstock {
namespace {

TEST(SecretFileTest, RemovesOnlyTrailingLineBreaks) {
  const std::string path = ::testing::TempDir() + "penstock-secret-" + std::to_string(getpid());
  std::ofstream(path) << " a\nb \r\n\n";
  EXPECT_EQ(ReadSecretFile(path).value_or(""), " a\nb ");
  std::ofstream(path) << "\r\n";
  EXPECT_EQ(ReadSecretFile(path).status(), absl::InvalidArgumentError("'" + path + "' is empty"));
  std::filesystem::remove(path);
}

TEST(SecretFileTest, ANameHidesThePath) {
  const std::string message(ReadSecretFile("/nonexistent/hunter2", "the password file").status().message());
  EXPECT_TRUE(message.starts_with("cannot read the password file: ")) << message;
  EXPECT_EQ(message.find("hunter2"), std::string::npos);
}

}  // namespace
}  // namespace penstock
