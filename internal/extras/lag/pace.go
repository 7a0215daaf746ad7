package lag

import "math"

// pace is the lag trend of one partition in which a group is late. It stores the partition's lag at two earlier times, as
// Group.old and Group.older do for the whole group. The group's trend is not enough, because the total lag can fall while one
// partition never catches up.
type pace struct{ old, older earlierLag }

// earlierLag is the lag of a partition at a time, which is in milliseconds since 1970.
type earlierLag struct{ at, records int64 }

// follow returns the pace, updated with a newly computed lag. If p is the zero value, the trend begins with this lag.
func (p pace) follow(now, records int64) pace {
	switch current := (earlierLag{now, records}); {
	case p.old.at == 0:
		return pace{current, current}
	case now-p.old.at >= trendStep:
		return pace{current, p.old}
	}
	return p
}

// appendTo encodes p as varints, which pace.read decodes. It stores the times relative to the argument base, and the lags
// relative to the argument records.
func (p pace) appendTo(v *varints, base, records int64) {
	v.add(base-p.old.at, p.old.records-records, p.old.at-p.older.at, p.older.records-records)
}

func (p *pace) read(v *varints, base, records int64) {
	v.read(&p.old.at, &p.old.records, &p.older.at, &p.older.records)
	p.old = earlierLag{base - p.old.at, records + p.old.records}
	p.older = earlierLag{p.old.at - p.older.at, records + p.older.records}
}

// minutesOfSlowestPartition returns the longest time that a late partition needs to catch up at its own pace, in minutes. It
// returns infinity if the lag of a late partition is not falling.
func (g *Group) minutesOfSlowestPartition() (longest float64) {
	for p := range g.latePartitions {
		gain := p.pace.older.records - p.records
		if gain <= 0 {
			return math.Inf(1)
		}
		longest = max(longest, duration(g.now-p.pace.older.at).Minutes()*float64(p.records)/float64(gain))
	}
	return longest
}
