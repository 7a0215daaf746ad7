package metadataversion

import (
	"fmt"
	"io"
	"strings"
)

const (
	tableRow = "%5s  %-10s  %-7s  %-10s  %s\n"
	tableGap = 40 // start of the last column
	tableEnd = 80
)

// WriteTable writes all versions as a table that is 80 characters wide. Its columns are level, name, release, backward
// compatibility, changed records, and the reasons if a version is not compatible.
func WriteTable(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, tableRow, "LEVEL", "NAME", "RELEASE", "COMPATIBLE", "CHANGED RECORDS; WHY INCOMPATIBLE")
	for v := range All() {
		level, compatible := "-", "yes"
		if v.Level() != None {
			level = fmt.Sprint(v.Level())
		}
		if !v.IsBackwardCompatible() {
			compatible = "no"
		}
		details := append(describe(v), v.WhyNotCompatible()...)
		if len(details) == 0 {
			details = []string{"-"}
		}
		for _, one := range details {
			for _, line := range wrap(one, tableEnd-tableGap) {
				row := fmt.Sprintf(tableRow, level, v, v.Release(), compatible, line)
				if level == "" {
					row = strings.Repeat(" ", tableGap) + line + "\n"
				}
				b.WriteString(row)
				level, compatible = "", ""
			}
		}
	}
	b.WriteString("\nCOMPATIBLE: the previous version can read the coordinators' records that this\nversion writes (KIP-915).\n")
	_, err := io.WriteString(w, b.String())
	return err
}

// describe returns one line for each change.
func describe(v Version) []string {
	var all []string
	for _, c := range v.Changes() {
		s := c.String()
		if c.Level > 0 {
			s += fmt.Sprintf(" (%s %d)", c.Feature, c.Level)
		}
		all = append(all, s)
	}
	return all
}

// wrap breaks a text between words and indents all lines but the first.
func wrap(s string, width int) []string {
	var lines []string
	line := ""
	for word := range strings.FieldsSeq(s) {
		if line != "" && len(line)+1+len(word) > width {
			lines = append(lines, line)
			line = " "
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, line)
}
