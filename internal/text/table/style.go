package table

import (
	"os"

	"golang.org/x/term"
)

// Style says how to print a table. The zero value is for files and pipes: nothing is shortened or colored.
type Style struct {
	Width  int // terminal columns; 0: no limit
	Colors bool
}

// StyleFor returns the style for an open file, which may be a terminal. The environment variable NO_COLOR turns off
// colors (https://no-color.org).
func StyleFor(f *os.File) Style {
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return Style{}
	}
	return Style{Width: width, Colors: os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"}
}

// Color is the number of a color in terminal sequences.
type Color string

// Colors for the method Paint. The color None leaves a text as it is.
const (
	None   Color = ""
	Bold   Color = "1"
	Red    Color = "31"
	Green  Color = "32"
	Yellow Color = "33"
)

// Paint returns a text in a color if the style has colors.
func (s Style) Paint(c Color, text string) string {
	if !s.Colors || c == None {
		return text
	}
	return "\x1b[" + string(c) + "m" + text + "\x1b[0m"
}

// stateColors maps a group's state to its color. It applies to columns with the header STATE.
var stateColors = map[string]Color{
	"Stable": Green, "PreparingRebalance": Yellow, "CompletingRebalance": Yellow, "Assigning": Yellow, "Reconciling": Yellow,
	"Unknown": Red, "Dead": Red,
}

// colorOf returns the color of a cell.
func colorOf(header, cell string) Color {
	switch {
	case header == cell:
		return Bold
	case header == "STATE":
		return stateColors[cell]
	case header == "LAG" && cell != "0" && cell != "-":
		return Yellow
	}
	return None
}
