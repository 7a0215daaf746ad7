// Package properties reads the format of java.util.Properties, in which Kafka stores settings and the ids of a data
// folder. The text is UTF-8: package textfile converts other encodings.
//
// The package github.com/magiconair/properties cannot replace it. That package reports no line numbers, damages escaped surrogate pairs,
// and refuses files that a broker accepts: those with a line such as ======, or with a backslash at the end.
package properties

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
)

// Entry is a key with its value.
type Entry struct {
	Key, Value string
	Line       int // the line on which it begins; the text begins with line 1
}

// Parse returns the entries in their order, including those whose key occurs again. An error begins with "line N: ".
func Parse(text string) ([]Entry, error) {
	var all []Entry
	for _, l := range logicalLines(text) {
		key, value := splitProperty(l.text)
		key, err := unescape(key)
		if err == nil {
			value, err = unescape(value)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", l.number, err)
		}
		all = append(all, Entry{key, value, l.number})
	}
	return all, nil
}

type logicalLine struct {
	text   string
	number int // the number of its first line in the file; the file starts with line 1
}

const white = " \t\f"

// logicalLines returns the lines without comments and empty lines. If a line ends with a backslash, it is joined with
// the next one.
func logicalLines(text string) []logicalLine {
	text = strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\r", "\n")
	var all []logicalLine
	var joined strings.Builder
	continued := false
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimLeft(line, white)
		if !continued && (line == "" || line[0] == '#' || line[0] == '!') {
			continue
		}
		slashes := len(line) - len(strings.TrimRight(line, `\`))
		more := slashes%2 == 1
		if more {
			line = line[:len(line)-1]
		}
		if !continued {
			all = append(all, logicalLine{number: i + 1})
			joined.Reset()
		}
		joined.WriteString(line)
		all[len(all)-1].text = joined.String()
		continued = more
	}
	return all
}

// splitProperty splits a line at the first =, : or white space that is not escaped.
func splitProperty(line string) (key, value string) {
	end := len(line)
	for i := 0; i < len(line); i++ {
		if line[i] == '\\' {
			i++
		} else if strings.IndexByte("=:"+white, line[i]) >= 0 {
			end = i
			break
		}
	}
	key, value = line[:end], strings.TrimLeft(line[end:], white)
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = strings.TrimLeft(value[1:], white)
	}
	return key, value
}

var escapes = map[byte]byte{'t': '\t', 'n': '\n', 'r': '\r', 'f': '\f'}

func unescape(s string) (string, error) {
	if !strings.Contains(s, `\`) {
		return s, nil
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			b.WriteByte(s[i])
			continue
		}
		i++
		if s[i] == 'u' {
			var units []uint16 // UTF-16 code units; a surrogate pair has two
			for i--; strings.HasPrefix(s[i:], `\u`); i += len(`\u0000`) {
				digits := s[i+2 : min(i+6, len(s))]
				n, err := strconv.ParseUint(digits, 16, 16)
				if err != nil || len(digits) < 4 {
					return "", fmt.Errorf(`\u needs four hexadecimal digits`)
				}
				units = append(units, uint16(n))
			}
			b.WriteString(string(utf16.Decode(units)))
			i--
		} else if c, ok := escapes[s[i]]; ok {
			b.WriteByte(c)
		} else {
			b.WriteByte(s[i])
		}
	}
	return b.String(), nil
}
