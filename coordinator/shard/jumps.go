package shard

import "time"

// minJump is the smallest shift of the wall clock that counts as a jump. Smaller shifts come from a clock that is being adjusted
// gradually.
const minJump = time.Second

// Jumps detects jumps of the wall clock. They happen when the clock is set, a virtual machine moves, or a laptop wakes up. They
// matter because the timeouts of sessions and rebalances measure elapsed time, whereas records store wall time. The zero value is
// ready to use.
type Jumps struct {
	begun     bool
	wall      time.Time
	monotonic time.Duration
}

// Step returns how far the wall clock has jumped since the previous call, usually 0. The argument monotonic is the time
// on a clock that never jumps. It does not matter when this clock was started.
func (j *Jumps) Step(wall time.Time, monotonic time.Duration) time.Duration {
	by := wall.Round(0).Sub(j.wall) - (monotonic - j.monotonic)
	if j.begun && by.Abs() < minJump {
		return 0
	}
	if !j.begun {
		by = 0
	}
	j.begun, j.wall, j.monotonic = true, wall.Round(0), monotonic
	return by
}
