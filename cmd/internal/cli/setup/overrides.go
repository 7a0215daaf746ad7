package setup

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// overridden matches a setting on the broker's command line.
var overridden = regexp.MustCompile(`--override[=\s]+["']?([\w.-]+)=`)

// checkOverrides refuses a broker whose command line sets a key that the move depends on. kcoord check cannot see such a key while
// it has the same value as in the file.
func (p *Plan) checkOverrides(context.Context) error {
	running, _ := os.ReadFile(filepath.Join(p.machine.root+"/proc", p.brokers["MainPID"], "cmdline")) // a stopped broker has none
	return refuseOverrides(p.brokers["ExecStart"]+" "+strings.ReplaceAll(string(running), "\x00", " "), p.lines, p.options.Properties)
}

// refuseOverrides fails if a command line sets the listeners, or a key in the lines of the move. Kafka prefers it to the file.
func refuseOverrides(command string, lines []line, file string) error {
	for _, match := range overridden.FindAllStringSubmatch(command, -1) {
		if key := match[1]; slices.Contains(listenerKeys, key) || slices.ContainsFunc(lines, func(l line) bool { return l.Key == key }) {
			return refuse(ownPortPage, "the broker's command line has --override %s, which would override kcoord's lines: move that setting into %s, and restart the broker", key, file)
		}
	}
	return nil
}
