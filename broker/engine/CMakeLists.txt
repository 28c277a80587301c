penstock_library(penstock_engine
  SOURCES commit_pipeline.cc commit_writer.cc engine.cc enqueue_pace.cc local_log.cc mailbox.cc partition_clock.cc
  DEPENDS penstock_core)
