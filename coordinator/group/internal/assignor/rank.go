package assignor

// rank orders members by their load, which is their number of partitions, and then by their index.
type rank uint64

func rankOf(load int32, m member) rank { return rank(load)<<32 | rank(m) }

func (r rank) load() int32    { return int32(r >> 32) }
func (r rank) member() member { return member(uint32(r)) }

// rankHeap has its lowest rank at index 0. Unlike container/heap, it does not allocate for each element.
type rankHeap []rank

func (h rankHeap) init() {
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h *rankHeap) push(r rank) {
	*h = append(*h, r)
	for s, i := *h, len(*h)-1; i > 0 && s[i] < s[(i-1)/2]; i = (i - 1) / 2 {
		s[i], s[(i-1)/2] = s[(i-1)/2], s[i]
	}
}

func (h *rankHeap) pop() rank {
	s := *h
	lowest := s[0]
	s[0], *h = s[len(s)-1], s[:len(s)-1]
	h.down(0)
	return lowest
}

func (h rankHeap) down(i int) {
	for child := 2*i + 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && h[child+1] < h[child] {
			child++
		}
		if h[i] <= h[child] {
			return
		}
		h[i], h[child] = h[child], h[i]
	}
}
