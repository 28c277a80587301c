# What the Helm chart needs from the Kubernetes API. Only penstock-broker links it.
penstock_library(penstock_kubernetes
  SOURCES COLD api_client.cc node_zone.cc rollout_controller.cc rollout_plan.cc
  DEPENDS penstock_common penstock_http_client
  PRIVATE_DEPENDS penstock_config penstock_http_server)
