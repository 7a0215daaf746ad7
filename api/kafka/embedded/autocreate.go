package embedded

import "github.com/twmb/franz-go/pkg/kmsg"

// persistAutoCreated stores new topics on disk before the Metadata request that creates them is answered. kfake does
// this only when it shuts down. After a kill, kfake would create the topics again, with other ids and without their
// records. Offsets that were committed before would then belong to other topics.
func (b *Broker) persistAutoCreated() {
	b.cluster.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		m := req.(*kmsg.MetadataRequest)
		for _, t := range m.Topics {
			if m.AllowAutoTopicCreation && t.Topic != nil && t.TopicID == ([16]byte{}) && b.cluster.TopicInfo(*t.Topic) == nil {
				_ = b.cluster.CreateTopic(*t.Topic, -1, nil) // kfake reports invalid names itself
			}
		}
		return nil, nil, false // kfake handles the request
	})
}
