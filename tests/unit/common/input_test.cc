#include "common/input.h"

#include <fcntl.h>
#include <poll.h>
#include <pty.h>
#include <sys/mman.h>
#include <termios.h>
#include <unistd.h>

#include <string>
#include <thread>
#include <vector>

#include "common/text.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

using namespace std::string_literals;  // NOLINT: for texts with NUL bytes

// A file in memory that holds `text`.
class Input {
 public:
  explicit Input(std::string_view text) : fd_(memfd_create("input", MFD_CLOEXEC)) {
    EXPECT_EQ(write(fd_, text.data(), text.size()), static_cast<ssize_t>(text.size()));
    lseek(fd_, 0, SEEK_SET);
  }
  ~Input() { close(fd_); }
  int fd() const { return fd_; }

 private:
  const int fd_;
};

// All lines, and what ended them if that was an error.
std::vector<std::string> LinesOf(int fd, size_t line_bytes_max = 1'024) {
  std::vector<std::string> lines;
  LineReader reader(fd, line_bytes_max);
  while (true) {
    const auto line = reader.Next();
    if (!line.ok()) lines.push_back("error: " + std::string(line.status().message()));
    if (!line.ok() || !*line) return lines;
    lines.emplace_back(**line);
    EXPECT_EQ(reader.line(), lines.size());
  }
}
std::vector<std::string> LinesOf(const std::string& text) { return LinesOf(Input(text).fd()); }

TEST(LineReaderTest, LinesEndAsTheirSystemEndsThem) {
  EXPECT_THAT(LinesOf("ann\nbob\n"s), ElementsAre("ann", "bob"));
  EXPECT_THAT(LinesOf("ann\r\nbob\r\n"s), ElementsAre("ann", "bob"));
  EXPECT_THAT(LinesOf("ann\rbob\r"s), ElementsAre("ann", "bob"));
  EXPECT_THAT(LinesOf("ann\nbob\r\ncarl"s), ElementsAre("ann", "bob", "carl"));
  EXPECT_THAT(LinesOf("\n\r\nx"s), ElementsAre("", "", "x"));
  EXPECT_THAT(LinesOf(""s), IsEmpty());
  // In a text whose lines end with LF it is part of one.
  EXPECT_THAT(LinesOf("10%\r20%\nbob\n"s), ElementsAre("10%\r20%", "bob"));
}

TEST(LineReaderTest, MarksOfUnicodeAreNoText) {
  EXPECT_THAT(LinesOf("\xef\xbb\xbf"
                      "ann\r\nbob\n\xef\xbb\xbf"
                      "carl\n"s),
              ElementsAre("ann", "bob", "carl"))
      << "two files put together";
  for (const std::string& text : {"\xff\xfe"
                                  "a\0\n\0"s,
                                  "\xfe\xff\0a\0\n"s}) {
    EXPECT_THAT(LinesOf(text),
                ElementsAre("error: the input is UTF-16; convert it to UTF-8 first: iconv -f UTF-16 -t UTF-8"));
  }
  EXPECT_THAT(
      LinesOf("ann\nb\0b\n"s),
      ElementsAre("ann",
                  "error: line 2 contains a NUL byte; expected UTF-8 text, not UTF-16 or the output of find -print0"));
}

TEST(LineReaderTest, AnyOtherByteIsKept) {
  std::string bytes;
  for (int c = 1; c < 256; ++c) {
    if (c != '\n') bytes += static_cast<char>(c);
  }
  EXPECT_THAT(LinesOf(bytes + "\n" + bytes), ElementsAre(bytes, bytes));
}

TEST(LineReaderTest, ALineBeyondTheLimitIsRefusedWithoutReadingOn) {
  const Input endless("short\n" + std::string(50'000'000, 'x'));
  EXPECT_THAT(LinesOf(endless.fd()), ElementsAre("short", "error: line 2 is longer than 1 KiB"));
  EXPECT_LT(lseek(endless.fd(), 0, SEEK_CUR), 1'000'000);
  // What is no part of the line does not count.
  const std::string longest(1'024, 'x');
  EXPECT_THAT(LinesOf("\xef\xbb\xbf" + longest + "\r\n"), ElementsAre(longest));
  EXPECT_THAT(LinesOf(longest + "x\n"), ElementsAre("error: line 1 is longer than 1 KiB"));
}

TEST(LineReaderTest, LongAndShortLinesGoThroughTheSameBuffer) {
  std::string text;
  std::vector<std::string> lines;
  for (size_t size : {10, 700'000, 0, 1, 262'144, 262'143, 2'000'000, 5}) {
    lines.emplace_back(size, static_cast<char>('a' + lines.size()));
    text += lines.back() + "\n";
  }
  EXPECT_EQ(LinesOf(Input(text).fd(), 4 << 20), lines);
}

TEST(LineReaderTest, AReadErrorIsNotTheEnd) {
  const int folder = open("/", O_RDONLY);
  EXPECT_THAT(LinesOf(folder), ElementsAre("error: Is a directory"));
  close(folder);
  EXPECT_THAT(LinesOf(-1), ElementsAre("error: Bad file descriptor"));
  // Who reads the other side of a terminal that was closed gets an I/O error behind what was written.
  int reader = -1, writer = -1;
  termios raw = {};
  cfmakeraw(&raw);
  ASSERT_EQ(openpty(&reader, &writer, nullptr, &raw, nullptr), 0);
  ASSERT_EQ(write(writer, "one\ntwo\nthr", 11), 11);
  close(writer);
  EXPECT_THAT(LinesOf(reader), ElementsAre("one", "two", "error: after line 2: Input/output error"));
  close(reader);
}

TEST(LineReaderTest, WaitsForAPipeThatAnotherProgramMadeNonBlocking) {
  int pipes[2];
  ASSERT_EQ(pipe2(pipes, O_NONBLOCK), 0);
  ASSERT_EQ(write(pipes[1], "on", 2), 2);
  std::thread writer([&] {
    // Until the first half is read.
    pollfd readable = {pipes[0], POLLIN, 0};
    while (poll(&readable, 1, 0) == 1) std::this_thread::yield();
    EXPECT_EQ(write(pipes[1], "e\ntwo", 5), 5);
    close(pipes[1]);
  });
  EXPECT_THAT(LinesOf(pipes[0]), ElementsAre("one", "two"));
  writer.join();
  close(pipes[0]);
}

TEST(ReadFileTest, GivesEveryByteOrTheReason) {
  std::string bytes;
  for (int i = 0; i < 1'000'000; ++i) bytes += static_cast<char>(i * 7);
  EXPECT_EQ(ReadAll(Input(bytes).fd(), bytes.size()).value(), bytes);
  EXPECT_EQ(ReadAll(Input("").fd(), 10).value(), "");
  EXPECT_EQ(ReadAll(Input(bytes).fd(), bytes.size() - 1).status(),
            absl::OutOfRangeError("the input is larger than 977 KiB"));
  EXPECT_EQ(ReadFile("/", 10).status(), absl::InvalidArgumentError("Is a directory"));
  EXPECT_EQ(ReadFile("/no/such", 10).status(), absl::NotFoundError("No such file or directory"));
}

}  // namespace
}  // namespace penstock
