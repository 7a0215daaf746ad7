package cli

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
)

// The parts of printedCommand. Lines may be wrapped between the words of a command's name.
const (
	// adminCommand matches the names of the commands that call the admin API.
	adminCommand = `kcoord\s+(?:(?:groups|offsets|txns|clients)\s+[a-z-]*[a-z]|quorum\s+(?:describe|add|remove|transfer)|backup\s+save|` +
		`config\s+reload|record\s+list|downgrade\s+(?:status|--to\s+[\w.-]*\w)|status|wait|upgrade)\b`
	argument  = ` (?:'[^'\n]*'|[^\s'\x60]*[^\s'\x60.,;:)])` // it does not end with the punctuation of a sentence
	arguments = `(?:` + argument + `)?(?: --?[a-z-]+(?:` + argument + `)?)*`
	// quotedName matches a name in Go's quotes or in those of the shell. A client has chosen it, so it is never a command.
	quotedName = `"(?:[^"\\\n]|\\.)*"|\B'[^'\n]*'\B`
)

// printedCommand finds commands in a text. Its first group is a whole command, in backticks or at the end of a line. Its second
// group is only a command's name, because the arguments in a sentence cannot be told from its other words.
var printedCommand = regexp.MustCompile(`(?m)(?:^|: |  |Run |\x60)(` + adminCommand + arguments + `)(?:$|\x60)|\b(` + adminCommand + `)|` + quotedName)

// AddFlags adds the flags that reach a kcoord to each command in a text that calls the admin API, so that the command works when
// it is pasted. Names in the text must be quoted.
func AddFlags(text, flags string) string {
	if flags == "" {
		return text
	}
	return printedCommand.ReplaceAllStringFunc(text, func(match string) string {
		groups := printedCommand.FindStringSubmatch(match)
		if command := cmp.Or(groups[1], groups[2]); command != "" {
			return strings.Replace(match, command, command+" "+flags, 1)
		}
		return match
	})
}

// caller has the flags with which this process calls the admin API. A process runs only one command.
var caller atomic.Pointer[AdminFlags]

// Advice prepares a text for printing: it adds the flags with which this process reaches kcoord to the commands in the text. Errors,
// notes and warnings pass through it. Call it for all other text that may name a command, whether or not the server has written it.
func Advice(text string) string {
	if a := caller.Load(); a != nil {
		return AddFlags(text, a.connectionFlags())
	}
	return text
}

// Warnf prints a line of Advice on stderr.
func Warnf(format string, args ...any) { fmt.Fprintln(os.Stderr, Advice(fmt.Sprintf(format, args...))) }
