package membercheck

import (
	"fmt"
	"strings"
)

const (
	stopStep = "Stop the application first, because it may have gone past the refused records."
	// A consumer with auto-commit commits its position when it stops, so the finding can appear only then.
	undoStep = "Turn off its auto-commit. If kcoord groups describe shows the finding went-past-refused, run the undo that it prints."
)

// remedyStep returns the two ways in which a group's commits can pass the check.
func remedyStep(group string) string {
	return "Pass the consumer's group metadata to sendOffsetsToTransaction (sarama: AddOffsetsToTxnWithGroupMetadata). " +
		"If you cannot, as with assign(), aiokafka or kafkajs, exempt the group: " + Exemption(group) + "."
}

// offsetsStep speaks of all partitions, because an application that ends at its first refusal may read more than kcoord has seen.
func (r *Refusals) offsetsStep() string {
	text := "Check with kcoord groups describe that all partitions of its input have an offset, or auto.offset.reset=latest skips their records. "
	if r.HasNoOffset {
		text += fmt.Sprintf("The group has no offset for %s, and may lack others. ", r.Partition)
	}
	return text + "Set each missing one with kcoord offsets reset GROUP --topic TOPIC:PARTITION --to-earliest."
}

// steps returns the steps that end the refusals, in their order.
func (r *Refusals) steps(group string) (steps []string) {
	switch r.Cause {
	case StaleMember:
		return []string{"Kafka refuses such commits too, so no exemption helps. Stop that instance. " +
			"If it is the only one, let it get the consumer's group metadata again for each sendOffsetsToTransaction."}
	case NotReread:
		return []string{"With auto.offset.reset=latest it has skipped them: stop the application, and set all missing offsets with kcoord offsets reset."}
	case NotRestarted:
		steps = []string{"Stop all instances of the application.", undoStep, r.offsetsStep(),
			"If the application keeps its position outside Kafka, set the group's offsets to that position with kcoord offsets reset."}
	default:
		steps = []string{stopStep, undoStep, r.offsetsStep(), remedyStep(group)}
	}
	if r.IsTxnAtBroker {
		steps = append(steps, "The broker owns the transactional id, so move the group there too, with kcoord groups give-back --force.")
	}
	return append(steps, "Start the application.")
}

// Advice says in one line how to end the refusals.
func (r *Refusals) Advice(group string) string { return strings.Join(r.steps(group), " ") }

// NextStep says what to do about the group's commits without a member, with one step on each line. It returns "" if they need nothing.
func (g Group) NextStep() string {
	switch {
	case g.Denied > 0:
		return strings.Join(g.Refusals.steps(g.ID), "\n")
	case g.IsExempt:
		return ""
	case g.IsAtBroker:
		return "Before you take the group, choose a remedy. " + remedyStep(g.ID)
	}
	// An auto-commit may have ended earlier refusals, and the next refusal can come at any time.
	next := Refusals{Cause: NoMember}
	steps := next.steps(g.ID)
	steps[0] = "If that client still runs, stop it first."
	return strings.Join(steps, "\n")
}
