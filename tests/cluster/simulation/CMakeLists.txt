penstock_library(penstock_cluster_simulation
  SOURCES cluster_disks.cc cluster_links.cc cluster_oracle.cc faulty_store.cc nemesis.cc sim_cluster.cc
  UNIT    cluster_admin.cc engine_host.cc scenario.cc
  DEPENDS penstock_cli penstock_cluster_world penstock_member penstock_repair penstock_simulation)

penstock_test(cluster_simulation_test SOURCES cluster_simulation_test.cc DEPENDS penstock_cluster_simulation LABELS reliability COST 20)
