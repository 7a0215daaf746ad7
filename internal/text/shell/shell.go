// Package shell formats the commands that kcoord prints for operators to copy.
package shell

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// EncodedFlag tells kcoord that its arguments are percent-encoded, as in a URL.
const EncodedFlag = "--percent-encoded"

// Command returns a command for sh and bash in one printable line. The argument format contains the fixed words, and %s for each
// value. A value becomes one word, and a []string becomes one word for each element.
//
// If format begins with "kcoord", the result contains no backslashes and no double quotes, so JSON and the console log show it
// unchanged. In such a command, all values are percent-encoded if one of them looks like a flag, or if single quotes cannot
// protect it.
//
// Any other format is a command of another program, or flags that the operator should add to a command. Its values are not
// percent-encoded. The result may then contain backslashes, so print it only as plain text. If the value of a flag looks like a
// flag itself, the two are joined as --flag=value.
func Command(format string, values ...any) string {
	words := make([][]string, len(values))
	for i, v := range values {
		if list, ok := v.([]string); ok {
			words[i] = slices.Clone(list)
		} else {
			words[i] = []string{fmt.Sprint(v)}
		}
	}
	protect := QuoteIfNeeded
	if strings.HasPrefix(format, "kcoord ") && slices.ContainsFunc(slices.Concat(words...), needsEncoding) {
		protect, format = encode, format+" "+EncodedFlag
	}
	texts := make([]any, len(values))
	for i, list := range words {
		for j, word := range list {
			list[j] = protect(word)
		}
		texts[i] = strings.Join(list, " ")
	}
	parts := strings.Split(format, "%s")
	for i, list := range words {
		if len(list) == 1 && strings.HasPrefix(strings.TrimPrefix(list[0], "'"), "-") {
			parts[i] = lastFlag.ReplaceAllString(parts[i], "$1=")
		}
	}
	return fmt.Sprintf(strings.Join(parts, "%s"), texts...)
}

var lastFlag = regexp.MustCompile(`(--[\w-]+) $`)

// needsEncoding reports whether a word of a command needs percent-encoding. That is so if the word looks like a flag, or if it
// could change when an operator copies the command from a log or an error message. Logs escape some characters, and error
// messages merge spaces. If the operator also copies the log's double quotes, the shell expands $, ` and !.
func needsEncoding(word string) bool {
	return strings.HasPrefix(word, "-") || strings.ContainsAny(word, "'\"\\$`!") || strings.Contains(word, "  ") ||
		strings.ContainsFunc(word, isUnprintable)
}

func isUnprintable(r rune) bool { return r == utf8.RuneError || !strconv.IsPrint(r) }

var (
	plainWord = regexp.MustCompile(`^[\w.:/@%+,-][\w.:/@%+,=-]*$`)
	toEncode  = regexp.MustCompile(`^[-=]|[^\w.:/@+,=-]`)
)

func encode(word string) string {
	return QuoteIfNeeded(toEncode.ReplaceAllStringFunc(word, func(char string) string { return formatBytes("%%%02X", char) }))
}

// QuoteIfNeeded is like Quote, but leaves a plain word as it is.
func QuoteIfNeeded(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return Quote(word)
}

// Quote quotes a word for the shell. Use it in commands that run a program other than kcoord.
func Quote(word string) string {
	var b strings.Builder
	for word != "" {
		r, size := utf8.DecodeRuneInString(word)
		switch {
		case r == '\'':
			b.WriteString(`'\''`)
		case r == '\n': // $(…) would drop a newline, so use the third character of IFS, which is a newline
			b.WriteString(`'"${IFS#??}"'`)
		case isUnprintable(r):
			b.WriteString(`'"$(printf '` + formatBytes(`\%03o`, word[:size]) + `')"'`)
		default:
			b.WriteRune(r)
		}
		word = word[size:]
	}
	return "'" + b.String() + "'"
}

func formatBytes(format, s string) (text string) {
	for _, c := range []byte(s) {
		text += fmt.Sprintf(format, c)
	}
	return text
}
