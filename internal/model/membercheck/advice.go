package membercheck

import (
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/internal/text/shell"
)

// CureCommand returns the command that an operator runs after kcoord has refused a group's transactional commits.
func CureCommand(group string) string { return shell.Command("kcoord groups cure %s", group) }

// libraries describes Kafka client libraries by the prefix of their default client id. The field change says how an application
// can name its group member in transactional commits. It is empty if the library cannot do that.
var libraries = []struct{ clientID, name, change string }{
	{"producer-", "the Java client", "use subscribe(), and pass consumer.groupMetadata() to sendOffsetsToTransaction"},
	{"rdkafka", "librdkafka", "use subscribe(), and pass the current consumer_group_metadata() each time"},
	{"sarama", "sarama", "use AddOffsetsToTxnWithGroupMetadata or AddMessageToTxnWithGroupMetadata"},
	{"kafka-python-", "kafka-python", "use subscribe(), and pass consumer.group_metadata()"},
	{"aiokafka-", "aiokafka", ""},
	{"kafkajs", "kafkajs", ""},
}

// Remedy says how a client must change so that its commits pass the member check. It guesses the library from the client id, and
// the text says that this is a guess.
func Remedy(group, clientID string) string {
	change := "Let the consumer join the group, and pass its group metadata to sendOffsetsToTransaction."
	for _, l := range libraries {
		switch {
		case !strings.HasPrefix(clientID, l.clientID):
		case l.change == "":
			return fmt.Sprintf("The client id suggests %s, which cannot name a member. So exempt the group: %s.", l.name, Exemption(group))
		default:
			change = fmt.Sprintf("The client id suggests %s: %s.", l.name, l.change)
		}
	}
	return fmt.Sprintf("%s If you cannot, exempt the group: %s.", change, Exemption(group))
}

// AfterCure returns the steps that the operator must take after kcoord groups cure, in their order.
func (g Group) AfterCure() (steps []string) {
	if !g.IsExempt {
		steps = append(steps, Remedy(g.ID, g.By.ID))
	}
	if g.Refusals.IsTxnAtBroker && !g.Refusals.IsGuarded {
		steps = append(steps, "The broker owns the transactional id, so move the group there too: "+shell.Command("kcoord groups give-back %s", shell.Pattern(g.ID)))
	}
	return append(steps, "Start the application.")
}

// Advice says in one line how to end a group's refusals.
func Advice(group string) string {
	return "stop the application first, and then run `" + CureCommand(group) + "`"
}

// NextStep tells the operator what to do about the group's transactional commits that name no member. Each step is on its own
// line. It returns "" if no action is needed.
func (g Group) NextStep() string {
	switch {
	case g.Denied > 0:
		return strings.Join(append([]string{"Stop the application.", "Run " + CureCommand(g.ID)}, g.AfterCure()...), "\n")
	case g.IsExempt:
		return ""
	case g.IsAtBroker:
		return "Before you take the group, choose a remedy. " + Remedy(g.ID, g.By.ID)
	}
	return Remedy(g.ID, g.By.ID)
}
