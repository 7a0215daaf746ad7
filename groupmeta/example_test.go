package groupmeta_test

import (
	"fmt"

	"github.com/kcoord/kcoord/groupmeta"
)

// Decode a record of __consumer_offsets. The key says which type the value has.
func Example() {
	rawKey := []byte("\x00\x01" + "\x00\x07billing" + "\x00\x06orders" + "\x00\x00\x00\x02")
	rawValue := []byte{
		0, 3, // version
		0, 0, 0, 0, 0, 0, 0, 60, // offset
		0, 0, 0, 5, // leader epoch
		0, 0, // length of the metadata
		0, 0, 1, 160, 0, 0, 0, 0, // time of the commit
	}

	key, err := groupmeta.DecodeKey(rawKey)
	if err != nil {
		panic(err)
	}
	value, version, err := groupmeta.DecodeValue(key.Type(), rawValue)
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s\n", key.AppendJSON(nil))
	if commit, ok := value.(*groupmeta.OffsetCommitValue); ok {
		fmt.Printf("offset %d, leader epoch %d, version %d\n", commit.Offset, commit.LeaderEpoch, version)
	}
	// Output:
	// {"group":"billing","topic":"orders","partition":2}
	// offset 60, leader epoch 5, version 3
}

// Encode an offset in two versions. Version 2 has no field for the leader epoch.
func ExampleOffsetCommitValue_AppendTo() {
	value := groupmeta.NewOffsetCommitValue()
	value.Offset, value.LeaderEpoch = 60, 5
	for _, version := range []int16{3, 2} {
		raw, err := value.AppendTo(nil, version)
		if err != nil {
			panic(err)
		}
		fmt.Printf("%x\n", raw)
	}
	// Output:
	// 0003000000000000003c0000000500000000000000000000
	// 0002000000000000003c00000000000000000000
}
