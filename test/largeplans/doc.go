// Package largeplans checks the memory that plans for a million partitions take in the commands and in the server. It
// needs Linux.
//
//	go test -tags full -v ./test/largeplans
package largeplans
