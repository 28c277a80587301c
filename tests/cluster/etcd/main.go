// A current etcd for the tests of a cluster; broker/cluster/README.md says how to use it. "go install" refuses etcd's own module.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() { etcdmain.Main(os.Args) }
