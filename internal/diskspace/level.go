package diskspace

// Level says how little space is left. Each level includes the consequences of the lower ones. The nodes of a quorum
// exchange these numbers.
type Level uint8

// The levels.
const (
	Ample     Level = iota
	Low             // kcoord warns
	Short           // the history shrinks, and the log frees the space of deleted records at once
	Full            // only the reserve is left, so commits are refused
	Scarce          // a quarter of the reserve is gone, so joins are refused too, and open transactions can only end
	Exhausted       // a follower stores no more entries
	Blocked         // nothing can be written, so kcoord postpones its timers, and also refuses deletions

	// Never is a level that no disk reaches. It is higher than all the others.
	Never
)

const (
	minUnit, maxUnit = 256 << 10, 16 << 20
	reserveUnits     = 16
	// maxLow caps the free space below which a disk is Low. Otherwise a large disk would cause a warning far too early.
	maxLow = 5 << 30
)

// unitOf returns the size of one unit of the reserve. The argument total is the size of the disk, or 0 if that is unknown.
func unitOf(total int64) int64 {
	if total == 0 {
		return maxUnit
	}
	return min(max(total/4/reserveUnits, minUnit), maxUnit)
}

// levelOf returns the level for a measurement. Leaving the level Full, at which commits stop, takes more free space than entering
// it. Otherwise the level could change with each write.
//
// REQUIRES: mu held.
func (d *Disk) levelOf(u Usage) Level {
	unit, backlog := d.unit, d.backlog.Load()
	reserve, margin := reserveUnits*unit, unit/8
	if d.Usage().Level >= Full {
		margin = unit
	}
	switch {
	case u.available < step:
		return Blocked
	case u.available < reserve/8:
		return Exhausted
	case u.available < min(max(d.mostHeld, reserve/4), reserve)/4*3: // if the reserve's file has never reached its full size, the threshold follows the largest size that it has had
		return Scarce
	case u.Free < margin+min(max(backlog-reserve/2, 0), reserve):
		return Full
	case u.Free < reserve:
		return Short
	case u.Free < min(u.Total/10, maxLow):
		return Low
	}
	return Ample
}
