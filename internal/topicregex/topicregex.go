package topicregex

import (
	"fmt"
	"regexp"
	"strings"
)

const (
	// maxLength is the maximum length of a pattern in bytes. Kafka's records cannot hold a longer string.
	maxLength = 32767
	// maxSize limits the estimated work of compiling and matching a pattern. Each character adds 1, and a repetition such as {3}
	// multiplies the size of its operand.
	maxSize = 50_000
	// maxDepth limits how deeply a pattern may nest its parenthesized groups.
	maxDepth = 100
	// maxQuoted is the most bytes of a pattern that an error repeats.
	maxQuoted = 1024
)

// Regex is a compiled pattern. It is safe for concurrent use.
type Regex struct{ re *regexp.Regexp }

// Error says why a pattern is refused. Its text is the error message that Kafka returns in a ConsumerGroupHeartbeat response.
type Error struct {
	Pattern     string
	Description string // in the words of RE2/J
}

func (e *Error) Error() string {
	pattern := e.Pattern
	if len(pattern) > maxQuoted {
		pattern = strings.ToValidUTF8(pattern[:maxQuoted], "") + "..."
	}
	return fmt.Sprintf("SubscribedTopicRegex `%s` is not a valid regular expression: %s.", pattern, e.Description)
}

// Check returns the error that Compile would return. It does not build the program, so it saves most of Compile's work.
func Check(pattern string) error {
	_, err := translate(pattern)
	return err
}

// Size estimates the work of compiling a pattern: the number of its characters, each multiplied by its repetitions such as {3}.
// It stops at the first syntax error or exceeded limit.
func Size(pattern string) int {
	p := parser{rest: pattern, names: map[string]bool{}}
	if len(pattern) <= maxLength {
		p.alternatives(flags{}, 0)
	}
	return max(len(pattern), min(p.size, maxSize))
}

// Compile compiles a pattern. The error is an *Error.
func Compile(pattern string) (*Regex, error) {
	translated, err := translate(pattern)
	if err != nil {
		return nil, err
	}
	re, err := regexp.Compile(`\A(?:` + translated + `)\z`)
	if err != nil { // the translation is well-formed, so it has hit a limit of package regexp
		return nil, &Error{pattern, string(tooLarge)}
	}
	return &Regex{re}, nil
}

// Match reports whether the pattern matches the whole name.
func (r *Regex) Match(name string) bool { return r.re.MatchString(name) }

// Regexp returns an expression that matches the same whole names. It has no capturing groups.
func (r *Regex) Regexp() *regexp.Regexp { return r.re }
