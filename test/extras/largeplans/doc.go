// Package largeplans checks the memory that the commands need for plans with a million partitions. It needs Linux.
//
//	go test -tags full -v ./test/extras/largeplans
package largeplans
