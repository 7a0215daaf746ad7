package historystore

import (
	"hash/fnv"
	"math/bits"
	"slices"
)

// maxShare is the most disk space that the history of one entity may take, whatever the total limit is. It limits the memory for
// reads and rewrites.
const maxShare = 16 << 20

// shares divides the history's disk limit among the entities, such as groups. An entity that needs less than its share leaves the
// rest to the others.
//
// Half of the limit is divided equally, so that a noisy entity cannot push out the others. With equal shares alone, a flood of
// new entities would leave almost nothing to each. So the other half is divided by class. Class 0 contains the established
// entities, and the first four new ones of each shard and day. Each further class has twice as many new entities as the previous
// one, and each of them gets a quarter as much. So all new entities of a shard and day together weigh no more than eight
// established ones.
type shares struct {
	equal    int64 // the least disk space that each entity gets
	weighted int64 // the share of class 0; each further class gets a quarter of the previous one
}

const classes = 16

func (s shares) of(class int) int64 { return min(max(s.equal, s.weighted>>(2*class)), maxShare) }

// census counts the entities that a walk finds, by class and size. It keeps only counts, so its memory does not depend on the
// number of entities. divide computes the shares from it.
type census struct {
	cells [classes][4 * 64]struct{ names, bytes int64 }
	bytes int64
}

func (c *census) add(class int, size int64) {
	if size == 0 {
		return
	}
	length := bits.Len64(uint64(size))
	cell := &c.cells[class][4*length+int(size>>max(length-3, 0)&3)] // four cells for each power of two
	cell.names++
	cell.bytes += size
	c.bytes += size
}

// sizeWith returns an upper bound for the size that the history would have if each entity were trimmed to its share in s.
func (c *census) sizeWith(s shares) (size int64) {
	for class := range c.cells {
		for _, cell := range &c.cells[class] {
			size += min(cell.bytes, cell.names*s.of(class))
		}
	}
	return size
}

// divide computes how much disk space each entity may use. It returns the largest shares with which the whole history fits into
// limit.
func (c *census) divide(limit int64) (s shares) {
	s.equal = largest(maxShare, func(n int64) bool { return c.sizeWith(shares{equal: n}) <= limit/2 })
	s.weighted = largest(maxShare<<(2*classes), func(n int64) bool { return c.sizeWith(shares{s.equal, n}) <= limit })
	return s
}

// largest returns the largest n <= most for which fits is true. It assumes that 0 always fits.
func largest(most int64, fits func(int64) bool) (n int64) {
	for bit := int64(1) << bits.Len64(uint64(most)); bit > 0; bit >>= 1 {
		if n+bit <= most && fits(n+bit) {
			n += bit
		}
	}
	return n
}

// arrival is the sort key for a shard's new entities, which are those that are not established yet. It consists of the time of
// the entity's oldest entry, followed by a hash of its id.
type arrival int64

const arrivalHashBits = 16

func arrivalOf(u *usage) arrival {
	hash := fnv.New32a()
	hash.Write([]byte(u.name.ID))
	return arrival(u.oldest<<arrivalHashBits | int64(uint16(hash.Sum32())))
}

// classAmong returns the class of a new entity, which determines its share of the disk limit (see shares). The argument all
// contains the arrivals of the entity's shard, and must be sorted.
func (a arrival) classAmong(all []arrival) int {
	const day = 86_400_000 << arrivalHashBits
	firstOfDay, _ := slices.BinarySearch(all, a-a%day)
	earlier, _ := slices.BinarySearch(all[firstOfDay:], a)
	return min(bits.Len(uint(earlier/4)), classes-1)
}
