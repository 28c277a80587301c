# The SQS actions as rows of the method table. They have no transport.
penstock_library(penstock_sqs_actions
  SOURCES
    actions.cc
    consume_actions.cc
    list_actions.cc
    move_actions.cc
    queue_actions.cc
    queue_commands.cc
    send_actions.cc
  UNIT
    ../messages/addresses.cc
    ../messages/errors.cc
    ../messages/from_task.cc
    ../messages/message_attributes.cc
    ../messages/move_handle.cc
    ../messages/native_view.cc
    ../messages/queue_attributes.cc
    ../messages/queue_policy.cc
    ../messages/receipt.cc
    ../messages/redrive_policy.cc
    ../messages/tags.cc
    ../messages/text.cc
    ../messages/to_task.cc
  DEPENDS penstock_api penstock_sqs_proto
  PRIVATE_DEPENDS penstock_core absl::strings fmt::fmt penstock_crypto)
target_include_directories(penstock_sqs_actions SYSTEM PRIVATE ${NLOHMANN_JSON_INCLUDE_DIR})
