module penstock.dev/tests/keda

go 1.27

require github.com/kedacore/keda/v2 v2.21.2
