package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
)

// ProgressBar shows progress in the last line of a terminal. If the output is not a terminal, it shows nothing.
type ProgressBar struct {
	Out   io.Writer // nil if the output is not a terminal
	drawn bool
}

// NewProgressBar returns a bar that is drawn on f, if f is a terminal.
func NewProgressBar(f *os.File) *ProgressBar {
	b := &ProgressBar{}
	if isatty.IsTerminal(f.Fd()) {
		b.Out = f
	}
	return b
}

// Draw draws the bar over the previous one.
func (b *ProgressBar) Draw(done, total int, format string, args ...any) {
	if b.Out == nil || total == 0 {
		return
	}
	const width = 20
	full := done * width / total
	line := fmt.Sprintf("[%s%s] %3d%%  %s", strings.Repeat("#", full), strings.Repeat(".", width-full), done*100/total, fmt.Sprintf(format, args...))
	if r := []rune(line); len(r) > 79 {
		line = string(r[:78]) + "…"
	}
	fmt.Fprintf(b.Out, "\r\x1b[K%s", line)
	b.drawn = true
}

// Clear removes the bar.
func (b *ProgressBar) Clear() {
	if b.drawn {
		fmt.Fprint(b.Out, "\r\x1b[K")
		b.drawn = false
	}
}

// PrintAbove replaces the bar with a line on stderr. The next call of Draw shows the bar again, below that line.
func (b *ProgressBar) PrintAbove(format string, args ...any) {
	b.Clear()
	Warnf(format, args...)
}
