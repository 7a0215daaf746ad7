package entity

import (
	"math"
	"unicode/utf8"
)

// Partition maps a group or transactional id to one of n partitions, as Kafka does for its internal topics. It uses Java's hash
// of the string, which hashes UTF-16 units.
func Partition(id string, n int) int32 {
	var h int32
	for i := 0; i < len(id); {
		if c := id[i]; c < utf8.RuneSelf {
			h = 31*h + int32(c)
			i++
			continue
		}
		r, size := utf8.DecodeRuneInString(id[i:])
		i += size
		if r > math.MaxUint16 {
			r -= 0x10000
			h = 31*h + (0xd800 + r>>10)
			r = 0xdc00 + r&0x3ff
		}
		h = 31*h + r
	}
	switch {
	case h == math.MinInt32: // has no absolute value; Kafka uses partition 0
		return 0
	case h < 0:
		h = -h
	}
	return int32(int(h) % n)
}
