package check

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listenerNames returns the sorted names of the listeners for clients and brokers.
func (b *broker) listenerNames() []string {
	controllers := splitList(strings.ToUpper(b.settings["controller.listener.names"]))
	names := slices.Sorted(maps.Keys(b.listeners().Advertised))
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(controllers, name) })
}

// sameListeners compares the listener names of the brokers with a sidecar with those of the data brokers. The former need
// every name of the latter, because a broker refers a client to the coordinator's listener that has the same name as the one that
// the client used.
func (c *checker) sameListeners(s *survey) {
	known, o := s.brokers.where(hasSettings), max(c.groupsOwner, c.txnsOwner)
	lacks := func(name string) func(*broker) bool {
		return func(b *broker) bool { return !slices.Contains(b.listenerNames(), name) }
	}
	for _, data := range known.where(isDataBroker) {
		for _, name := range data.listenerNames() {
			if lacking := known.where(hasSidecar).where(lacks(name)); lacking != nil {
				c.addGap(o, Warn, "Some brokers with a sidecar (%s) lack the other brokers' listener %s, so its clients would find no coordinator. Add it to these brokers and their sidecars.", lacking, name)
			}
		}
	}
	for _, b := range known.where(hasSidecar) {
		name := b.listeners().InterBroker
		if lacking := known.where(lacks(name)); name != "" && lacking != nil {
			c.addGap(o, Warn, "Some brokers (%s) lack the listener %s, on which a broker with a sidecar connects to them. Give all brokers the same inter.broker.listener.name.", lacking, name)
		}
	}
}

// allBrokersListed fails if some running brokers lack the listener to which kcoord's account connects. Metadata omits those
// brokers, so they look as if they were down. The message cannot name their listeners, because no request to kcoord's own broker
// returns those names.
func (c *checker) allBrokersListed(s *survey) bool {
	if s.unlisted == nil {
		return true
	}
	names := ""
	if hasSettings(s.own) {
		names = " So far it has " + strings.Join(s.own.listenerNames(), ", ") + "."
	}
	c.add(Fail, "Some running brokers (%s) have no listener with the name that broker %d uses on %s, so kcoord and its clients cannot find them. "+
		"Give broker %[2]d and its sidecar the same listener names as those brokers.%[4]s A broker with Kafka's defaults has only PLAINTEXT.",
		firstNames(numbers(s.unlisted)), s.own.id, c.conn.Addr, names)
	return false
}

// unlistedBrokers returns the running brokers that Metadata does not list.
func (c *checker) unlistedBrokers(all *kmsg.MetadataResponse) (ids []int32) {
	add := func(m *kmsg.MetadataResponse, running ...int32) {
		for _, id := range running {
			isListed := slices.ContainsFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id })
			if id >= 0 && !isListed && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	for _, t := range all.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.ListenerNotFound.Code {
				add(all, p.ISR...)
			}
		}
	}
	// Look for running brokers that the Metadata response omits. Without topics, only the response's controller id can reveal
	// such a broker. Kafka picks that id at random among the running brokers, so ask many times.
	const samples = 50
	for i := 0; len(all.Topics) == 0 && i < samples; i++ {
		m, err := c.metadata([]kmsg.MetadataRequestTopic{})
		if err != nil {
			break
		}
		add(m, m.ControllerID)
	}
	slices.Sort(ids)
	return ids
}
