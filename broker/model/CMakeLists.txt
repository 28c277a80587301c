# The words that storage, core and API share: values, without anything that is done with them.
penstock_library(penstock_model
  SOURCES
    chosen_settings.cc
    duration_histogram.cc
    rate_window.cc
    task_terms.cc
    throttle.cc
  DEPENDS penstock_common penstock_status_details absl::status
  PRIVATE_DEPENDS fmt::fmt)
