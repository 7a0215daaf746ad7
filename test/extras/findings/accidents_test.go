//go:build kafka && full

package findings

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// accidentKinds are the findings about accidents. A stopped application may have other true findings, such as no-members.
var accidentKinds = []string{"reset", "deleted", "went-past-lost-records"}

// accident is a mistake that begins while an application is stopped.
type accident struct {
	name    string
	kind    string // of the finding
	cause   func(*victim)
	refusal string // matches the reason if kcoord must refuse the undo
}

var (
	resetBack = &accident{name: "reset to earliest", kind: "reset", cause: func(v *victim) {
		v.runGroupsTool("--reset-offsets", "--all-topics", "--to-earliest", "--execute")
	}}
	resetForward = &accident{name: "reset to latest", kind: "reset", cause: func(v *victim) {
		v.runGroupsTool("--reset-offsets", "--all-topics", "--to-latest", "--execute")
	}}
	rewind = &accident{name: "member seeks back", kind: "reset", cause: func(v *victim) {
		rig.Check(v.t, v.startInstance("rewind"))
	}}
	// The group keeps another topic, because Kafka 3.9 deletes an empty group together with its last offset.
	deleteOffsets = &accident{name: "offsets deleted", kind: "reset", cause: func(v *victim) {
		v.runGroupsTool("--delete-offsets", "--topic", payments)
	}}
	deleteGroup = &accident{name: "group deleted", kind: "deleted", cause: func(v *victim) {
		v.runGroupsTool("--delete")
	}}
	skipLostRecords = &accident{name: "records lost", kind: "went-past-lost-records", cause: func(v *victim) {
		v.deleteUnreadRecords()
		rig.Check(v.t, v.scale(v.size))
	}}
	resetStreams = &accident{name: "application reset", kind: "reset", refusal: `internal topic|repartition|changelog`, cause: func(v *victim) {
		v.runTool("kafka-streams-application-reset", "--application-id", v.group, "--input-topics", orders)
	}}
)

func (v *victim) runTool(name string, args ...string) {
	rig.Check(v.t, v.rescuer.site.java.run(append([]string{name, "--bootstrap-server", v.route.address}, args...)...))
}

func (v *victim) runGroupsTool(args ...string) {
	v.runTool("kafka-consumer-groups", append(args, "--group", v.group, "--timeout", "60000")...)
}

// deleteUnreadRecords deletes some of the waiting records, so an undo can only return to the start of the log. It waits
// for the finding, because a watch that polls has no other proof of the loss.
func (v *victim) deleteUnreadRecords() {
	var starts []map[string]any
	for p, old := range v.want {
		start := old.offset + backlog/2
		v.want[p] = position{offset: start, epoch: -1}
		starts = append(starts, map[string]any{"topic": p.topic, "partition": p.number, "offset": start})
	}
	text, err := json.Marshal(map[string]any{"version": 1, "partitions": starts})
	rig.Check(v.t, err)
	file := filepath.Join(v.t.TempDir(), "offsets.json")
	rig.Check(v.t, os.WriteFile(file, text, 0o600))
	v.runTool("kafka-delete-records", "--offset-json-file", file)
	rig.Check(v.t, within(time.Minute, func() error {
		if kinds := v.findings(); !slices.Contains(kinds, "lost-records") {
			return fmt.Errorf("the findings are %q, want lost-records", kinds)
		}
		return nil
	}))
}
