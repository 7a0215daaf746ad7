package compat

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

var (
	helpCommand  = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*(?: [a-z-]+)*)  `)
	helpFlag     = regexp.MustCompile(`(?m)^  (-\w, |    )?(--[\w-]+=?)`)
	helpArgument = regexp.MustCompile(`(?m)^  \[?<[\w-]+>( \.\.\.)?`)
	helpVariable = regexp.MustCompile(`\$KCOORD_\w+`)
)

func TestReleasedFlags(t *testing.T) {
	t.Parallel()
	var lines []string
	for _, match := range helpCommand.FindAllStringSubmatch(output(t, "help", "--all"), -1) {
		command := match[1]
		help := output(t, append(strings.Fields(command), "--help")...)
		for _, f := range helpFlag.FindAllStringSubmatch(help, -1) {
			lines = append(lines, command+" "+f[2], command+" "+strings.TrimLeft(f[1], " ")+f[2])
		}
		for i, argument := range helpArgument.FindAllStringSubmatch(help, -1) {
			line := fmt.Sprint(command, " argument ", i+1)
			lines = append(lines, line, line+argument[1])
		}
		for _, variable := range helpVariable.FindAllString(help, -1) {
			lines = append(lines, command+" "+variable)
		}
	}
	expectPromises(t, "flags.txt", lines)
}

func TestReleasedSettings(t *testing.T) {
	t.Parallel()
	var lines []string
	for line := range strings.Lines(output(t, "config", "explain", "-o", "json")) {
		var s struct {
			Key, Allowed string
			Default      json.RawMessage
			Reloads      bool
			ActedOn      bool `json:"acted_on"`
		}
		rig.Check(t, json.Unmarshal([]byte(line), &s))
		lines = append(lines, s.Key)
		if s.ActedOn {
			lines = append(lines, fmt.Sprintf("%s defaults to %s", s.Key, s.Default))
		}
		if s.Reloads {
			lines = append(lines, s.Key+" reloads")
		}
		if choices, ok := strings.CutPrefix(s.Allowed, "one of "); ok {
			for choice := range strings.SplitSeq(choices, ", ") {
				lines = append(lines, s.Key+" accepts "+choice)
			}
		}
	}
	expectPromises(t, "settings.txt", lines)
}
