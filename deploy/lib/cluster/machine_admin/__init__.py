"""Administration of a cluster on real machines: docs/operations/cluster-machines.md."""
