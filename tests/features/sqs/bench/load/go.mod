module penstock.test/sqs/load

go 1.27
