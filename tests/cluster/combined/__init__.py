"""Combined fault test of cluster, core and store; see README.md."""
