// Package fulldisk runs kcoord on small file systems that fill up, in front of Apache Kafka. It carries out the steps of
// docs/operate/full-disk.md. It needs root on Linux, Java and Maven.
//
//	go test -tags kafka,full ./test/faults/fulldisk
//	go test -tags kafka,full -timeout 30m ./test/faults/fulldisk -run OwnData/alone -disk 2560
//
// The fault "full-disk" of test/faults/quorumsoak adds a load, and uses ext4.
package fulldisk
