"""Administration of a cluster on real machines: docs/cluster-machines.md."""
