# The SQS port: its two protocols, signatures, and retries during a failover.
penstock_library(penstock_sqs_http
  SOURCES action_call.cc authenticator.cc endpoint.cc form.cc json_protocol.cc members.cc port_errors.cc query_protocol.cc
          responder.cc signature.cc
  DEPENDS penstock_access penstock_sqs_actions penstock_sqs_proto penstock_web_server
  PRIVATE_DEPENDS penstock_http_server penstock_crypto)
