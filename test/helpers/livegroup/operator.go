package livegroup

import (
	"fmt"
	"os"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// operator is the member name of the test's own lines in the journal.
const operator = "operator"

// Offsets has an offset for each partition of the group's first topic. A missing offset is 0, where members then begin.
type Offsets [Partitions]int64

// NoteReset tells the journal that the members must continue at these offsets. The group must have no members.
func (g *Group) NoteReset(to Offsets) { g.note("reset", to) }

// NoteLoss tells the journal that the coordinator loses its data. Until NoteRecovery or NoteReset, members may be fenced,
// share partitions, and go back as far as these offsets.
func (g *Group) NoteLoss(surviving Offsets) { g.note("loss", surviving) }

// NoteRecovery ends the exceptions of NoteLoss. Call it after AwaitProgress.
func (g *Group) NoteRecovery() { g.note("recovery", Offsets{}) }

// CheckStored fails the test if members would skip records from these offsets, or repeat committed ones. The group must
// have no members.
func (g *Group) CheckStored(stored Offsets) { g.note("stored", stored) }

// CheckCopy fails the test if members would skip records from these offsets.
func (g *Group) CheckCopy(copied Offsets) { g.note("copied", copied) }

// RecreateTopic replaces the group's first topic with an empty one. The group must have no members.
func (g *Group) RecreateTopic() {
	g.broker.ReplaceTopic(g.topics[0], Partitions, g.replicas)
	g.NoteReset(Offsets{})
}

func (g *Group) note(event string, offsets Offsets) {
	g.t.Helper()
	var lines []byte
	for partition, offset := range offsets {
		lines = fmt.Appendf(lines, "%s %s %s-%d %d %d\n", operator, event, g.topics[0], partition, offset, time.Now().UnixMilli())
	}
	file, err := os.OpenFile(g.file, os.O_WRONLY|os.O_APPEND, 0)
	rig.Check(g.t, err)
	defer file.Close()
	_, err = file.Write(lines)
	rig.Check(g.t, err)
	g.Journal()
}

func (j *Journal) applyOperator(event, partition string, offset int64) error {
	switch event {
	case "reset":
		j.safe[partition], j.next[partition], j.acknowledged[partition], j.isRecovering[partition] = offset, offset, offset, false
	case "loss":
		j.safe[partition], j.isRecovering[partition] = min(j.safe[partition], offset), true
	case "recovery":
		j.safe[partition], j.isRecovering[partition] = j.acknowledged[partition], false
	case "stored":
		return j.checkPosition(partition, offset)
	case "copied":
		return j.checkPosition(partition, max(offset, j.safe[partition]))
	}
	return nil
}
