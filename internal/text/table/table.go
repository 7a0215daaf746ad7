// Package table prints tables for people. Columns are aligned. On a terminal, long cells are shortened until the lines
// fit, because wrapped tables are hard to read. Different cells of a column never get the same text.
package table

import (
	"bufio"
	"bytes"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

const gap = 2 // spaces between columns

// Table is a header with rows.
type Table struct {
	header  []string
	rows    []row
	numbers map[int]bool
}

// row stores its cells in one string, joined by a separator. That takes half the memory of a slice. A cell cannot contain the
// separator, because Plain escapes it.
type row string

const separator = "\x00"

func (r row) cell(column int) (cell string) {
	rest := string(r)
	for range column + 1 {
		cell, rest, _ = strings.Cut(rest, separator)
	}
	return cell
}

// New returns a table. A header with the prefix ">" belongs to a column of numbers, which is aligned to the right.
func New(header ...string) *Table {
	t := &Table{numbers: map[int]bool{}}
	for i, h := range header {
		name, number := strings.CutPrefix(h, ">")
		t.header = append(t.header, name)
		t.numbers[i] = number
	}
	return t
}

// Row adds a row. Empty cells are shown as "-".
func (t *Table) Row(cells ...string) {
	shown := make([]string, len(t.header))
	for i := range shown {
		shown[i] = "-"
		if i < len(cells) && cells[i] != "" {
			shown[i] = Plain(cells[i])
		}
	}
	t.rows = append(t.rows, row(strings.Join(shown, separator)))
}

// Plain escapes unprintable characters and invalid UTF-8 like Go, for example as "\x1b". Clients choose the names that
// are printed, and these may contain line breaks and terminal sequences.
func Plain(s string) string {
	if utf8.ValidString(s) && strings.IndexFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) < 0 {
		return s
	}
	var b strings.Builder
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		if r != utf8.RuneError && strconv.IsPrint(r) {
			b.WriteRune(r)
		} else {
			quoted := strconv.Quote(s[:size])
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		s = s[size:]
	}
	return b.String()
}

// Len returns the number of rows.
func (t *Table) Len() int { return len(t.rows) }

// Print writes the table. It shortens cells to fit the terminal. A line stays too wide only if shortening would make different
// cells look the same.
func (t *Table) Print(w io.Writer, s Style) error {
	shorten := t.fit(s.Width)
	b := bufio.NewWriterSize(w, min(128*(1+len(t.rows)), 64<<10)) // a command may print thousands of small tables
	var line bytes.Buffer
	for _, r := range append([]row{row(strings.Join(t.header, separator))}, t.rows...) {
		line.Reset()
		for i := range t.header {
			cell := r.cell(i)
			color := colorOf(t.header[i], cell)
			cell = shorten[i].apply(cell)
			pad := strings.Repeat(" ", shorten[i].width-columns(cell))
			cell = s.Paint(color, cell)
			if t.numbers[i] {
				cell, pad = pad, cell
			}
			line.WriteString(cell)
			line.WriteString(pad)
			line.WriteString(strings.Repeat(" ", gap))
		}
		_, _ = b.Write(append(bytes.TrimRight(line.Bytes(), " "), '\n')) // Flush returns the error
	}
	return b.Flush()
}

// columns returns the width of a text on a terminal.
func columns(s string) (n int) {
	for _, r := range s {
		n += column(r)
	}
	return n
}

// column returns the width of a character on a terminal: 2 for wide East Asian characters, 0 for combining accents.
func column(r rune) int {
	switch {
	case r < unicode.MaxLatin1:
		return 1
	case unicode.In(r, unicode.Mn, unicode.Me):
		return 0
	}
	switch width.LookupRune(r).Kind() {
	case width.EastAsianWide, width.EastAsianFullwidth:
		return 2
	}
	return 1
}

// Digits formats a number with commas between its thousands.
func Digits(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// Count returns a number with its noun, for example "1 record" or "2 records".
func Count(n int64, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return strconv.FormatInt(n, 10) + " " + what + "s"
}
