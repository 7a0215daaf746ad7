package kind

// The last quarter of group.members.max.bytes is reserved for steps that add at most smallGrowth bytes per member. So clients
// with large metadata cannot use up the memory and lock out ordinary consumers.
const smallGrowth = 32 << 10

// Refusal reports a request that would have exceeded group.members.max.bytes.
type Refusal struct {
	Group  string
	Client Client
	Bytes  int // memory that the request would have added
	Used   int // memory that all members on the node use
}

// Exceeds reports whether the memory of all members would exceed the limit if the given number of members grew by r.Bytes in
// total. A limit of 0 means no limit.
func Exceeds(r Refusal, members, limit int) bool {
	if limit == 0 || r.Bytes <= 0 {
		return false
	}
	if r.Bytes > members*smallGrowth {
		limit -= limit / 4
	}
	return r.Used+r.Bytes > limit
}
