#include <arpa/inet.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <map>

#include "absl/strings/ascii.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "common/grpc/certificates.h"
#include "common/random.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "nlohmann/json.hpp"

namespace penstock::cli {
namespace {

struct TlsArguments {
  std::string folder = "penstock-tls";
  std::vector<std::string> names = {"localhost", "127.0.0.1", "::1"};
  std::vector<std::string> clients;
  absl::Duration life = absl::Hours(365 * 24);
};

struct Identity {
  std::unique_ptr<EVP_PKEY, void (*)(EVP_PKEY*)> key = {EVP_EC_gen("P-256"), EVP_PKEY_free};
  Certificate certificate = {X509_new(), X509_free};
};

// As OpenSSL's configuration writes them, by their numbers.
using Extensions = std::map<int, std::string>;

// `issuer` null: it signs itself.
absl::StatusOr<Identity> Issue(const std::string& name, Extensions extensions, const Identity* issuer,
                               Validity validity) {
  Identity made;
  const Identity& signer = issuer != nullptr ? *issuer : made;
  X509* const certificate = made.certificate.get();
  uint64_t serial = 0;
  std::memcpy(&serial, RandomBytes(sizeof(serial)).data(), sizeof(serial));
  bool ok = made.key != nullptr && certificate != nullptr && X509_set_version(certificate, X509_VERSION_3) == 1 &&
            ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), serial | 1) == 1 &&
            ASN1_TIME_set(X509_getm_notBefore(certificate), absl::ToTimeT(validity.from)) != nullptr &&
            ASN1_TIME_set(X509_getm_notAfter(certificate), absl::ToTimeT(validity.until)) != nullptr &&
            X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", MBSTRING_UTF8,
                                       reinterpret_cast<const unsigned char*>(name.c_str()), -1, -1, 0) == 1 &&
            X509_set_issuer_name(certificate, X509_get_subject_name(signer.certificate.get())) == 1 &&
            X509_set_pubkey(certificate, made.key.get()) == 1;
  X509V3_CTX context;
  X509V3_set_ctx(&context, signer.certificate.get(), certificate, nullptr, nullptr, 0);
  extensions[NID_subject_key_identifier] = "hash";
  if (issuer != nullptr) extensions[NID_authority_key_identifier] = "keyid";
  for (const auto& [number, value] : extensions) {
    X509_EXTENSION* const extension = ok ? X509V3_EXT_conf_nid(nullptr, &context, number, value.c_str()) : nullptr;
    ok = extension != nullptr && X509_add_ext(certificate, extension, -1) == 1;
    X509_EXTENSION_free(extension);
  }
  if (ok && X509_sign(certificate, signer.key.get(), EVP_sha256()) > 0) return made;
  const char* const reason = ERR_reason_error_string(ERR_get_error());
  return absl::InvalidArgumentError(
      fmt::format("cannot create a certificate for {}: {}", name, reason == nullptr ? "OpenSSL failed" : reason));
}

absl::Status WritePem(const std::string& path, mode_t mode, const std::function<int(FILE*)>& write) {
  const int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  FILE* const file = fd < 0 ? nullptr : fdopen(fd, "w");
  const bool written = file != nullptr && write(file) == 1;
  if (file != nullptr && fclose(file) == 0 && written) return absl::OkStatus();
  return absl::UnknownError(fmt::format("cannot write {}: {}", path, std::strerror(errno)));
}

absl::Status SaveIdentity(const Identity& identity, const std::string& stem) {
  RETURN_IF_ERROR(
      WritePem(stem + ".pem", 0644, [&](FILE* file) { return PEM_write_X509(file, identity.certificate.get()); }));
  return WritePem(stem + ".key", 0600, [&](FILE* file) {
    return PEM_write_PrivateKey(file, identity.key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
}

bool IsPlainName(const std::string& name, std::string_view more) {
  return !name.empty() && std::all_of(name.begin(), name.end(), [more](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || more.find(c) != std::string_view::npos;
  });
}

absl::StatusOr<std::string> AlternativeNames(const std::vector<std::string>& names) {
  std::vector<std::string> entries;
  for (const std::string& name : names) {
    in6_addr address{};
    const bool is_address =
        inet_pton(AF_INET, name.c_str(), &address) == 1 || inet_pton(AF_INET6, name.c_str(), &address) == 1;
    if (!is_address && !IsPlainName(name, ".-_*")) {
      return absl::InvalidArgumentError(
          fmt::format("--name: invalid name '{}'; expected a host name or IP address without a port", name));
    }
    entries.push_back((is_address ? "IP:" : "DNS:") + name);
  }
  return fmt::format("{}", fmt::join(entries, ","));
}

// By the names of their files.
absl::StatusOr<std::map<std::string, Identity>> IssueAll(const TlsArguments& arguments, Validity validity) {
  const auto of_leaf = [](const char* use) {
    return Extensions{{NID_basic_constraints, "critical,CA:FALSE"},
                      {NID_key_usage, "critical,digitalSignature"},
                      {NID_ext_key_usage, use}};
  };
  std::map<std::string, Identity> all;
  ASSIGN_OR_RETURN(
      all["ca"], Issue("Penstock test CA " + RandomHexId().substr(0, 8),
                       {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"}, {NID_key_usage, "critical,keyCertSign"}},
                       nullptr, validity));
  Extensions of_broker = of_leaf("serverAuth");
  ASSIGN_OR_RETURN(of_broker[NID_subject_alt_name], AlternativeNames(arguments.names));
  ASSIGN_OR_RETURN(all["broker"], Issue("broker", of_broker, &all["ca"], validity));
  for (const std::string& client : arguments.clients.empty() ? std::vector<std::string>{"client"} : arguments.clients) {
    if (!IsPlainName(client, ".-_@") || all.contains(client)) {
      return absl::InvalidArgumentError(fmt::format(
          "--client: invalid name '{}'; expected a unique name other than ca or broker, using only A-Z a-z 0-9 . - _ @",
          client));
    }
    ASSIGN_OR_RETURN(all[client], Issue(client, of_leaf("clientAuth"), &all["ca"], validity));
  }
  return all;
}

absl::Status InitTls(CommandContext& context, const TlsArguments& arguments) {
  const std::string& folder = arguments.folder;
  if (arguments.life > absl::Hours(3'650 * 24)) return absl::InvalidArgumentError("--for: must be at most 3650d");
  // A machine whose clock is a little behind takes them, too.
  const Validity validity = {context.Now() - absl::Hours(1), context.Now() + arguments.life};
  ASSIGN_OR_RETURN(const auto all, IssueAll(arguments, validity));
  std::error_code error;
  std::filesystem::create_directories(folder, error);
  if (error) return absl::UnknownError(fmt::format("cannot create {}: {}", folder, error.message()));
  if (!std::filesystem::is_empty(folder, error)) {
    return absl::FailedPreconditionError(
        fmt::format("{} is not empty; choose another directory so that no keys are overwritten", folder));
  }
  nlohmann::json files;
  std::string client;
  for (const auto& [name, identity] : all) {
    const std::string stem = (std::filesystem::path(folder) / name).string();
    RETURN_IF_ERROR(SaveIdentity(identity, stem));
    files[name] = {{"cert", stem + ".pem"}, {"key", stem + ".key"}};
    if (client.empty() && name != "ca" && name != "broker") client = name;
  }
  return PrintObject(context, files.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace), folder, [&] {
    return fmt::format(
        "created a CA and certificates in {0}, valid until {1}; keep ca.key secret\n"
        "  penstock-broker --tls.cert {0}/broker.pem --tls.key {0}/broker.key --tls.client-ca {0}/ca.pem\n"
        "  penstock --tls-ca {0}/ca.pem --tls-cert {0}/{2}.pem --tls-key {0}/{2}.key status\n",
        folder, DateText(validity.until), client);
  });
}

}  // namespace

void AddTlsCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("tls", "Generate certificates for testing TLS", "penstock tls init");
  auto [init, asked] = group.Add(
      "init", "Create a CA, a broker certificate and client certificates",
      "penstock tls init\npenstock tls init certs --name broker.example.com --client billing --client mailer", InitTls);
  AddText(init, "FOLDER", &asked.folder, "FOLDER", "A new or empty directory")->default_str(asked.folder);
  AddTexts(
      init, "--name", [names = &asked.names](const std::string& name) { names->push_back(name); }, "HOST",
      "Add a host name or IP address to the broker's certificate, in addition to localhost");
  AddTexts(
      init, "--client", [clients = &asked.clients](const std::string& name) { clients->push_back(name); }, "NAME",
      "Create a client certificate with this name [client]");
  AddDuration(init, "--for", &asked.life, "Make the certificates valid for this long", absl::Seconds(1))
      ->default_str("365d");
}

}  // namespace penstock::cli
