package kind

// smallGrowth is how many bytes a step may add for each member when three quarters of the limit are in use. So clients
// with large metadata cannot lock out ordinary consumers.
const smallGrowth = 32 << 10

// Refusal reports a request that would have exceeded group.members.max.bytes.
type Refusal struct {
	Group  string
	Client Client
	Bytes  int // that the request would have added
	Used   int // by all members of the node
}

// Exceeds reports whether it would exceed the limit if some members grew by r.Bytes together. A limit of 0 means none.
func Exceeds(r Refusal, members, limit int) bool {
	if limit == 0 || r.Bytes <= 0 {
		return false
	}
	if r.Bytes > members*smallGrowth {
		limit -= limit / 4
	}
	return r.Used+r.Bytes > limit
}
