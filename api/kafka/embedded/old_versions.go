package embedded

import "github.com/twmb/franz-go/pkg/kmsg"

// acceptOldVersions rewrites old requests that Kafka 4 still serves, but that kfake refuses or misreads. kfake then
// handles them.
func (b *Broker) acceptOldVersions() {
	b.cluster.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		m := req.(*kmsg.MetadataRequest)
		if m.Version == 0 && len(m.Topics) == 0 { // version 0 has no null, so an empty list means all topics
			m.Topics = nil
		}
		if m.Version < 4 { // these versions lack AllowAutoTopicCreation, and always allow creating topics
			m.AllowAutoTopicCreation = true
		}
		return nil, nil, false
	})
	b.cluster.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if req.GetVersion() == 2 { // kfake starts at version 3, which has the same response
			req.SetVersion(3)
		}
		return nil, nil, false
	})
}
