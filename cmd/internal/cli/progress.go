package cli

import (
	"fmt"
	"os"
	"time"
)

// Progress shows how far a long read has come: as a bar on a terminal, and otherwise as a line every ten seconds. A
// short read shows nothing.
type Progress struct {
	*ProgressBar
	Done, Total int64

	what  string
	shown time.Time
}

// NewProgress returns a progress on stderr.
func NewProgress() *Progress {
	return &Progress{ProgressBar: NewProgressBar(os.Stderr), shown: time.Now()}
}

// Begin starts a phase, such as "reading __consumer_offsets", with its amount of work in any unit.
func (p *Progress) Begin(what string, total int64) { p.what, p.Done, p.Total = what, 0, total }

// Add counts finished work.
func (p *Progress) Add(n int64) {
	p.Done += n
	interval := 10 * time.Second
	if p.Out != nil {
		interval = 200 * time.Millisecond
	}
	if time.Since(p.shown) < interval {
		return
	}
	p.shown = time.Now()
	percent := int(min(max(100*p.Done/max(p.Total, 1), 0), 100))
	p.Draw(percent, 100, "%s", p.what)
	if p.Out == nil {
		fmt.Fprintf(os.Stderr, "kcoord: %s: %d%%\n", p.what, percent)
	}
}

// Warn prints a warning above the bar.
func (p *Progress) Warn(format string, args ...any) {
	p.Clear()
	PrintWarnings([]string{fmt.Sprintf(format, args...)})
}
