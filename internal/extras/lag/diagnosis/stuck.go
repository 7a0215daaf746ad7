package diagnosis

import (
	"cmp"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/internal/text/shell"
)

// These constants are unfinished sentences for the user. Blocker.explain appends a description of the blocking transaction.
const (
	waitsForRecords = ". Consumers with isolation.level=read_committed wait there for "
	waitsForOffsets = ". Consumers cannot fetch the group's offsets while some are pending in "
)

// blocker returns the transaction that a stuck group waits for, or nil. waitsFor is the start of a sentence that tells the user
// why consumers wait. Blocker.explain completes it.
func (f *Facts) blocker(now time.Time) (_ *Blocker, waitsFor string) {
	hasUnknownStart := f.Blocker != nil && f.Blocker.Started.IsZero()
	if f.isBlocked(now) || hasUnknownStart {
		return f.Blocker, waitsForRecords
	}
	return f.PendingBlocker, waitsForOffsets
}

func (f *Facts) explainStuck(now time.Time) (text, command string) {
	p := &f.Slowest
	text = fmt.Sprintf("is stuck at offset %d of %s-%d, with a lag of %s", p.Offset, p.Topic, p.Number, records(p.Records))
	if b, waitsFor := f.blocker(now); b != nil {
		return b.explain(text + waitsFor)
	}
	if p.IsUnassigned {
		text += ". The members subscribe to the topic, but none has the partition. If this lasts, restart a member."
		return text, shell.Command("kcoord groups history %s", f.Group)
	}
	if f.Past.Reader != (Client{}) {
		text += ". The partition belongs to " + f.Past.Reader.String()
	}
	if p.Others > 0 {
		text += ". The group is also stuck in " + count(int64(p.Others), "other partition")
	}
	if f.isGaining() { // librdkafka and Java's consumer read much of one partition's backlog at a time, so other partitions wait
		text += ". The group is catching up in other partitions, so the consumer may only be busy with those"
	}
	if p.firstRecord() > p.Offset {
		text += fmt.Sprintf(". The next readable record has the offset %d", p.firstRecord())
	}
	if SkipCommand(f, Stuck, now) != "" {
		text += ". If the consumer works but commits rarely, skip nothing, and give the group more time in the setting lag.rules"
	}
	const show = "kafka-console-consumer.sh --bootstrap-server %s --topic %s --partition %s --offset %s --max-messages 1"
	return text + ". The next command shows the first record that waits.", shell.Command(show, cmp.Or(f.Bootstrap, "BROKER"), p.Topic, p.Number, p.firstRecord())
}

func (p *Partition) firstRecord() int64 { return max(p.Offset, p.Record) }

// SkipCommand returns the command that skips the record at which a group is stuck. It returns "" if kind is not Stuck, or if the
// cause seems to be something other than that record, such as an open transaction. The returned command works only while the
// group has no members.
func SkipCommand(f *Facts, kind Kind, now time.Time) string {
	p := &f.Slowest
	if b, _ := f.blocker(now); kind != Stuck || b != nil || p.IsUnassigned || f.IsShare || f.isGaining() {
		return ""
	}
	return shell.Command("kcoord offsets reset %s --topic %s:%s --to-offset %s", f.Group, p.Topic, p.Number, p.firstRecord()+1)
}

// explain appends a description of the blocking transaction to start, which is an unfinished sentence. It also returns a command
// that shows more about that transaction.
func (b *Blocker) explain(start string) (text, command string) {
	switch {
	case b.IsAtBroker:
		text = fmt.Sprintf("the open transaction %q, which the broker owns. The broker aborts it when its producer starts again, or when it times out.", b.TransactionalID)
		return start + text, shell.Command("kcoord txns list --producer-id %s", b.ProducerID) // commands such as `txns describe` refuse a transactional id that the broker coordinates
	case b.IsInDoubt:
		return start + fmt.Sprintf("the transaction of producer %d, which is in doubt. Only you can end it.", b.ProducerID), "kcoord txns in-doubt"
	case b.Obstacle != "":
		text = fmt.Sprintf("the transaction %q. It has ended, but %s.", b.TransactionalID, b.Obstacle)
		return start + text, shell.Command("kcoord txns describe %s", b.TransactionalID)
	case b.TransactionalID != "":
		return start + fmt.Sprintf("the open transaction %q.", b.TransactionalID), shell.Command("kcoord txns describe %s", b.TransactionalID)
	case b.ProducerID >= 0:
		return start + fmt.Sprintf("an open transaction of producer %d.", b.ProducerID), "kcoord txns find-hanging"
	}
	return start + "an open transaction.", "kcoord txns list --state Ongoing"
}
