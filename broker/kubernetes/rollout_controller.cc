#include "broker/kubernetes/rollout_controller.h"

#include <pthread.h>

#include <atomic>
#include <csignal>
#include <iostream>
#include <utility>

#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "broker/kubernetes/api_client.h"
#include "broker/kubernetes/rollout_plan.h"
#include "common/clock.h"
#include "common/config/loader.h"
#include "common/http/metrics_server.h"
#include "common/logging.h"
#include "fmt/format.h"

namespace penstock::broker::kubernetes {
namespace {

using Json = nlohmann::json;

// The element of a list whose `key` is `value`, or null.
Json Element(const Json& object, const std::string& list, const std::string& key, const std::string& value) {
  for (const Json& element : Field<Json>(object, list)) {
    if (Field<std::string>(element, "/" + key) == value) return element;
  }
  return nullptr;
}

std::string ProbeUrl(const Json& container, const std::string& probe, const std::string& ip) {
  return fmt::format("http://{}:{}{}", ip.find(':') == std::string::npos ? ip : "[" + ip + "]",
                     Field<int>(Element(container, "/ports", "name", "metrics"), "/containerPort"),
                     Field<std::string>(container, "/" + probe + "/httpGet/path"));
}

void ReadPodState(const Json& set, const Json& object, Pod* pod) {
  if (!Field<std::string>(object, "/metadata/deletionTimestamp").empty()) return;
  const auto container = Field<Json>(set, "/spec/template/spec/containers/0");
  const Json state = Element(object, "/status/containerStatuses", "name", Field<std::string>(container, "/name"));
  const Json ready = Element(object, "/status/conditions", "type", "Ready");
  pod->uid = Field<std::string>(object, "/metadata/uid");
  pod->resource_version = Field<std::string>(object, "/metadata/resourceVersion");
  const auto ip = Field<std::string>(object, "/status/podIP");
  if (!ip.empty()) {
    pod->readiness_url = ProbeUrl(container, "readinessProbe", ip);
    pod->startup_url =
        container.contains("startupProbe") ? ProbeUrl(container, "startupProbe", ip) : pod->readiness_url;
  }
  pod->outdated = Field<std::string>(object, "/metadata/labels/controller-revision-hash") !=
                  Field<std::string>(set, "/status/updateRevision");
  pod->started = Field<bool>(state, "/started");
  pod->ready = Field<std::string>(ready, "/status") == "True";
  absl::Time since;
  pod->settled =
      absl::ParseTime(absl::RFC3339_full, Field<std::string>(ready, "/lastTransitionTime"), &since, nullptr) &&
      WallNow() - since >= absl::Seconds(Field<int>(set, "/spec/minReadySeconds"));
}

class Controller {
 public:
  Controller(ApiClient api, const std::string& name_space)
      : api_(std::move(api)),
        sets_path_("/apis/apps/v1/namespaces/" + name_space + "/statefulsets/"),
        pods_path_("/api/v1/namespaces/" + name_space + "/pods/") {}

  // Makes at most one change. Returns OK if `dependency` is OK and the set's rollout is complete.
  absl::Status Reconcile(const std::string& name, const std::string& checksum, const absl::Status& dependency) {
    const absl::StatusOr<Json> set = api_.Call("GET", sets_path_ + name);
    if (!set.ok()) return set.status();
    if (Field<std::string>(*set, "/metadata/annotations/penstock~1spec") != checksum) {
      return absl::UnavailableError("the StatefulSet " + name + " belongs to another revision of the release");
    }
    if (absl::Status status = AdvanceRevision(name, *set); !status.ok()) return status;
    std::vector<Pod> pods(Field<size_t>(*set, "/spec/replicas"));
    for (size_t i = 0; i < pods.size(); ++i) {
      pods[i].name = fmt::format("{}-{}", name, i);
      const absl::StatusOr<Json> object = api_.Call("GET", pods_path_ + pods[i].name);
      if (absl::IsNotFound(object.status())) continue;
      if (!object.ok()) return object.status();
      ReadPodState(*set, *object, &pods[i]);
    }
    const absl::StatusOr<const Pod*> next = NextToReplace(pods, dependency);
    if (!next.ok() || *next == nullptr) return next.status();
    if (absl::Status status = VerifyStates(pods, **next); !status.ok()) return status;
    if (absl::Status status = Remove(*set, **next); !status.ok()) return status;
    LogFor("cluster").info("replacing an outdated pod pod={}", (*next)->name);
    return absl::UnavailableError((*next)->name + " is not running");
  }

 private:
  // Returns OK once Kubernetes creates pods from the newest template.
  absl::Status AdvanceRevision(const std::string& name, const Json& set) {
    if (Field<int64_t>(set, "/status/observedGeneration") == Field<int64_t>(set, "/metadata/generation")) {
      const auto revision = Field<std::string>(set, "/status/updateRevision");
      if (Field<std::string>(set, "/status/currentRevision") == revision) return absl::OkStatus();
      Json patch;
      patch["metadata"]["resourceVersion"] = Field<std::string>(set, "/metadata/resourceVersion");
      patch["status"]["currentRevision"] = revision;
      const absl::StatusOr<Json> patched = api_.Call("PATCH", sets_path_ + name + "/status", patch);
      if (!patched.ok()) return patched.status();
    }
    return absl::UnavailableError("the StatefulSet " + name + " has a new revision");
  }

  static bool Passes(const std::string& url) { return !url.empty() && ApiClient::Probe(url).ok(); }

  // A pod's status can be wrong either way. The pods of a failed node keep their Ready condition for almost a minute,
  // and a kubelet that restarts or is cut off makes running containers look stopped or unready.
  static absl::Status VerifyStates(const std::vector<Pod>& pods, const Pod& next) {
    if (!next.started && !next.ready) {
      if (!Passes(next.startup_url)) return absl::OkStatus();
      return absl::UnavailableError(next.name + " is running, although its kubelet does not report that");
    }
    // A serving pod may stay unready because of a sidecar, which the update may fix.
    const bool is_serving = next.ready || Passes(next.readiness_url);
    for (const Pod& pod : pods) {
      if (&pod == &next || !(is_serving || pod.ready)) continue;
      if (const absl::Status status = ApiClient::Probe(pod.readiness_url); !status.ok()) {
        return absl::UnavailableError(pod.name + " fails its readiness probe: " + std::string(status.message()));
      }
    }
    return absl::OkStatus();
  }

  absl::Status Remove(const Json& set, const Pod& pod) {
    Json options;
    options["preconditions"]["uid"] = pod.uid;
    if (pod.ready && Field<std::string>(set, "/metadata/annotations/penstock~1evict") == "true") {
      // An eviction shares the disruption budget with concurrent node drains.
      Json eviction = {{"apiVersion", "policy/v1"}, {"kind", "Eviction"}, {"deleteOptions", options}};
      eviction["metadata"]["name"] = pod.name;
      return api_.Call("POST", pods_path_ + pod.name + "/eviction", eviction).status();
    }
    options["preconditions"]["resourceVersion"] = pod.resource_version;
    return api_.Call("DELETE", pods_path_ + pod.name, options).status();
  }

  ApiClient api_;
  std::string sets_path_;
  std::string pods_path_;
};

void LogProgress(const absl::Status& state) {
  if (state.ok()) {
    LogFor("cluster").info("all pods are up to date and ready");
  } else {
    LogFor("cluster").info("waiting: {}", std::string(state.message()));
  }
}

absl::Status ControlUntilSignal(const std::vector<std::string>& arguments) {
  if (arguments.size() < 3)
    return absl::InvalidArgumentError("expected HEALTH_ADDRESS NAMESPACE STATEFULSET=CHECKSUM...");
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  signal(SIGPIPE, SIG_IGN);
  if (absl::Status status = SetUpLogging({}); !status.ok()) return status;
  absl::StatusOr<ApiClient> api = ApiClient::InCluster();
  if (!api.ok()) return api.status();
  Controller controller(*std::move(api), arguments[1]);

  std::atomic<bool> complete = false;
  MetricsServer::Options options;
  options.address = arguments[0];
  options.metrics = [] { return std::string(); };
  options.probes = [&complete](std::string_view /*path*/, const HttpQuery& /*query*/) {
    return complete ? HttpReply{200, "complete\n"} : HttpReply{503, "waiting; see the log\n"};
  };
  const auto server = MetricsServer::Start(std::move(options));
  if (!server.ok()) return server.status();

  const timespec interval = absl::ToTimespec(absl::Seconds(2));
  absl::Status logged = absl::UnknownError("");
  while (true) {
    absl::Status state;
    for (size_t i = 2; i < arguments.size(); ++i) {
      const std::pair<std::string, std::string> set = absl::StrSplit(arguments[i], '=');
      state = controller.Reconcile(set.first, set.second, state);
    }
    complete = state.ok();
    if (std::exchange(logged, state) != state) LogProgress(state);
    if (sigtimedwait(&signals, nullptr, &interval) > 0) return absl::OkStatus();
  }
}

}  // namespace

int RunRolloutController(const std::vector<std::string>& arguments) {
  const absl::Status status = ControlUntilSignal(arguments);
  if (status.ok()) return 0;
  std::cerr << "penstock-broker --kubernetes-rollout: " << status.message() << "\n";
  return kExitConfig;
}

}  // namespace penstock::broker::kubernetes
