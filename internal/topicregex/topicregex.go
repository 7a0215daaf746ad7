// Package topicregex matches whole names against the regular expressions of Kafka's clients.
package topicregex

import (
	"fmt"
	"regexp"
)

// Regex is a compiled pattern. It is safe for concurrent use.
type Regex struct{ re *regexp.Regexp }

// Error says why a pattern is refused. Its text is the message of Kafka's ConsumerGroupHeartbeat.
type Error struct {
	Pattern     string
	Description string // in the words of RE2/J
}

func (e *Error) Error() string {
	return fmt.Sprintf("SubscribedTopicRegex `%s` is not a valid regular expression: %s.", e.Pattern, e.Description)
}

// Compile compiles a pattern. The error is an *Error.
func Compile(pattern string) (*Regex, error) {
	re, err := regexp.Compile(pattern)
	if err == nil {
		re, err = regexp.Compile(`\A(?:` + pattern + `)\z`)
	}
	if err != nil {
		return nil, &Error{pattern, err.Error()}
	}
	return &Regex{re}, nil
}

// Match reports whether the pattern matches the whole name.
func (r *Regex) Match(name string) bool { return r.re.MatchString(name) }
