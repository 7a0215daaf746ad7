package shardtest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// RunScripts runs the datadriven scripts in testdata. It calls begin for each file. begin returns a function that runs one line
// of the script, and the transcript that collects the output. RunScripts skips the folders in which rapid and the fuzzer save
// their failures.
func RunScripts(t *testing.T, begin func(t *testing.T) (run func(line string), output *Transcript)) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		if isSavedFailure(path) {
			return
		}
		run, output := begin(t)
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			for line := range strings.SplitSeq(d.Input, "\n") {
				if line = strings.TrimSpace(line); line == "" {
					continue
				}
				output.Printf("> %s\n", line)
				if line[0] != '#' {
					run(line)
				}
			}
			return output.Take()
		})
	})
}

func isSavedFailure(path string) bool {
	path = filepath.ToSlash(path)
	return strings.HasPrefix(path, "testdata/rapid/") || strings.HasPrefix(path, "testdata/fuzz/")
}

// Transcript collects the output of a script.
type Transcript struct{ text strings.Builder }

// Printf adds to the output.
func (t *Transcript) Printf(format string, args ...any) { fmt.Fprintf(&t.text, format, args...) }

// Take returns the output and empties it.
func (t *Transcript) Take() string {
	defer t.text.Reset()
	return t.text.String()
}

// Command is one line of a script: a name, arguments (key=value) and options (words), as in "commit m=a o=t-0:5 live".
type Command struct {
	T       *testing.T
	Name    string
	Args    map[string]string
	Options []string
}

// Parse replaces the command by the one in the given line.
func (c *Command) Parse(line string) {
	fields := strings.Fields(line)
	c.Name, c.Args, c.Options = fields[0], map[string]string{}, nil
	for _, f := range fields[1:] {
		if key, value, is := strings.Cut(f, "="); is {
			c.Args[key] = value
		} else {
			c.Options = append(c.Options, f)
		}
	}
}

// Has reports whether the command has an option.
func (c *Command) Has(option string) bool { return slices.Contains(c.Options, option) }

// Str returns an argument, or the given default value if the command does not have it.
func (c *Command) Str(key, otherwise string) string {
	if v, ok := c.Args[key]; ok {
		return v
	}
	return otherwise
}

// StrPtr returns an argument, or nil if the command does not have it.
func (c *Command) StrPtr(key string) *string {
	if v, ok := c.Args[key]; ok {
		return &v
	}
	return nil
}

// Int returns a numeric argument, or the given default value if the command does not have it.
func (c *Command) Int(key string, otherwise int64) int64 {
	if v, ok := c.Args[key]; ok {
		return c.ParseInt(v)
	}
	return otherwise
}

// ParseInt parses a number. If s is not a number, it ends the test.
func (c *Command) ParseInt(s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		c.T.Fatalf("%s: %v", c.Name, err)
	}
	return n
}

// Duration returns an argument such as "1m30s", or the given default value if the command does not have it.
func (c *Command) Duration(key string, otherwise time.Duration) time.Duration {
	if v, ok := c.Args[key]; ok {
		return c.ParseDuration(v)
	}
	return otherwise
}

// ParseDuration parses a duration. If s is not a duration, it ends the test.
func (c *Command) ParseDuration(s string) time.Duration {
	d, err := time.ParseDuration(s)
	if err != nil {
		c.T.Fatalf("%s: %v", c.Name, err)
	}
	return d
}

// List returns the elements of an argument such as "a,b".
func (c *Command) List(key string) []string {
	if v := c.Str(key, ""); v != "" {
		return strings.Split(v, ",")
	}
	return nil
}

// TopicPartition parses a partition such as "t-0".
func (c *Command) TopicPartition(s string) (topic string, partition int32) {
	i := strings.LastIndex(s, "-")
	return s[:i], int32(c.ParseInt(s[i+1:]))
}
