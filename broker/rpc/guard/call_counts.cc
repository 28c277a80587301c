#include "broker/rpc/guard/call_counts.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/numbers.h"
#include "grpc/grpc.h"
#include "grpc/support/alloc.h"
#include "nlohmann/json.hpp"

namespace penstock::broker {
namespace {

using Json = nlohmann::json;

// Another server may have started in this process.
constexpr int kAskedMax = 20;

// Takes over the text. Null: there is no such thing any more.
Json Parse(char* text) {
  if (text == nullptr) return nullptr;
  Json json = Json::parse(text, nullptr, false);
  gpr_free(text);
  return json;
}

// Empty: there is no such text.
std::string Text(const Json& json, const char* path) {
  const Json::json_pointer at(path);
  return json.contains(at) && json[at].is_string() ? json[at].get<std::string>() : std::string();
}

// A number of 64 bits stands as text; 0 is left out.
uint64_t Number(const Json& json, const char* path) {
  uint64_t number = 0;
  return absl::SimpleAtoi(Text(json, path), &number) ? number : 0;
}

// Calls `visit` with every element of all pages. `read` gets the id to begin with, `next` tells that of an element.
template <class Read, class Next, class Visit>
void Walk(const char* elements, Read read, Next next, Visit visit) {
  for (intptr_t from = 0;;) {
    const Json page = Parse(read(from));
    if (!page.is_object() || !page.contains(elements)) return;
    for (const Json& element : page[elements]) {
      visit(element);
      from = next(element) + 1;
    }
    if (page.contains("end")) return;  // it is only there when it is true
  }
}

intptr_t ServerId(const Json& server) { return static_cast<intptr_t>(Number(server, "/ref/serverId")); }

template <class Visit>
void WalkServers(Visit visit) {
  Walk("server", grpc_channelz_get_servers, ServerId, visit);
}

}  // namespace

void GrpcCallCounts::FindServers() {
  servers_.clear();
  asked_ = 0;
  WalkServers([this](const Json& server) { servers_.push_back(ServerId(server)); });
}

uint64_t GrpcCallCounts::Started() {
  if (servers_.empty() || ++asked_ == kAskedMax) FindServers();
  uint64_t started = 0;
  succeeded_ = 0;
  for (const intptr_t id : servers_) {
    const Json server = Parse(grpc_channelz_get_server(id));
    started += Number(server, "/server/data/callsStarted");
    succeeded_ += Number(server, "/server/data/callsSucceeded");
  }
  return started;
}

std::map<Peer, CallsOfConnection> GrpcCallCounts::Of(const std::vector<Peer>& peers) {
  std::map<Peer, CallsOfConnection> calls;
  const auto ask = [&](const Peer& peer) {
    const auto found = sockets_.find(peer);
    if (found == sockets_.end()) return false;
    const Json socket = Parse(grpc_channelz_get_socket(found->second));
    if (!socket.contains(Json::json_pointer("/socket/data"))) return false;
    const uint64_t started = Number(socket, "/socket/data/streamsStarted");
    const uint64_t answered = Number(socket, "/socket/data/streamsSucceeded");
    const uint64_t ended = answered + Number(socket, "/socket/data/streamsFailed");
    const uint64_t asked = Number(socket, "/socket/data/messagesReceived");
    calls[peer] = {started - std::min(started, ended), started - std::min(started, std::max(answered, asked)), asked};
    return true;
  };
  std::vector<Peer> unknown;
  for (const Peer& peer : peers) {
    if (!ask(peer)) unknown.push_back(peer);
  }
  if (unknown.empty()) return calls;
  FindSockets();
  for (const Peer& peer : unknown) ask(peer);
  return calls;
}

void GrpcCallCounts::FindSockets() {
  sockets_.clear();
  WalkServers([this](const Json& server) {
    const intptr_t id = ServerId(server);
    const auto socket_id = [](const Json& ref) { return static_cast<intptr_t>(Number(ref, "/socketId")); };
    Walk(
        "socketRef", [id](intptr_t from) { return grpc_channelz_get_server_sockets(id, from, 0); }, socket_id,
        [&](const Json& ref) {
          // "chttp2 ipv4:127.0.0.1:49591"
          const std::string name = Text(ref, "/name");
          if (const auto peer = Peer::FromUri(std::string_view(name).substr(name.rfind(' ') + 1))) {
            sockets_[*peer] = socket_id(ref);
          }
        });
  });
}

}  // namespace penstock::broker
