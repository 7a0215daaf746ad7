package cli

import "strings"

// WrapText breaks a text into lines of the given width. It does not split words, so a longer word gets a longer line.
func WrapText(text string, width int) string {
	var b strings.Builder
	column := 0
	for word := range strings.FieldsSeq(text) {
		n := len([]rune(word))
		switch {
		case column == 0:
		case column+1+n > width:
			b.WriteByte('\n')
			column = 0
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += n
	}
	return b.String()
}

// WrapIndented wraps a line that may be indented. The lines after the first one are indented by two more spaces. Words
// that are longer than a line are split.
func WrapIndented(line string, width int) string {
	text := strings.TrimLeft(line, " ")
	indent := len(line) - len(text)
	if len([]rune(line)) <= width {
		return line
	}
	var b strings.Builder
	column := 0
	for i, word := range strings.Fields(text) {
		n := len([]rune(word))
		switch {
		case i == 0:
			b.WriteString(strings.Repeat(" ", indent))
			column = indent
		case column+1+n > width:
			b.WriteString("\n" + strings.Repeat(" ", indent+2))
			column = indent + 2
		default:
			b.WriteByte(' ')
			column++
		}
		for r := []rune(word); len(r) > 0; {
			fits := min(len(r), width-column)
			b.WriteString(string(r[:fits]))
			column += fits
			if r = r[fits:]; len(r) > 0 {
				b.WriteString("\n" + strings.Repeat(" ", indent+2))
				column = indent + 2
			}
		}
	}
	return b.String()
}
