package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// filteredMetadata replaces the Metadata entry of the dispatch table if the client's hostLimits affect Metadata. It filters the
// response instead of closing the connection: many clients ask for all topics, and would lose the permitted ones too.
var filteredMetadata = &call.API{Key: kmsg.Metadata, Max: 13, Flexible: 9, Handle: onDirect((*directConn).filterMetadata)}

func (l *hostLimits) filtersMetadata() bool {
	return l.Limits != nil && l.CheckAPI(kmsg.Metadata) != nil
}

func (l *hostLimits) hides(topic *string) bool {
	return topic != nil && l.Denies(kmsg.ACLResourceTypeTopic, kmsg.ACLOperationDescribe, *topic)
}

// filterMetadata answers a Metadata request as the broker would if it saw the client's own address.
func (c *directConn) filterMetadata(k *call.Call, body []byte) error {
	req := &kmsg.MetadataRequest{Version: k.Version}
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	if req.Version == 0 && len(req.Topics) == 0 {
		req.Topics = nil // all topics
	}
	isForbidden := func(t kmsg.MetadataRequestTopic) bool {
		return t.Topic != nil && c.srv.o.Upstream.Topics().Find([]byte(*t.Topic)) == nil && (c.hostLimits.hides(t.Topic) || c.hostLimits.DeniesCreation(*t.Topic))
	}
	req.AllowAutoTopicCreation = (req.AllowAutoTopicCreation || req.Version < 4) && !slices.ContainsFunc(req.Topics, isForbidden)
	req.Version = max(req.Version, 4) // the first version that can forbid the creation of topics
	answer, err := c.AskBroker().Ask(req)
	if err != nil {
		return err
	}
	resp := answer.(*kmsg.MetadataResponse)
	if req.Topics == nil {
		resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return c.hostLimits.hides(t.Topic) })
	}
	byID := slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool { return t.TopicID != [16]byte{} })
	for i, t := range resp.Topics {
		if c.hostLimits.hides(t.Topic) {
			resp.Topics[i] = deniedTopic(t, byID)
		}
	}
	if g := c.port.listener.Gateway; g != nil {
		g.RewriteMetadata(resp, c.nc.LocalAddr(), c.extraBrokers())
	}
	k.CompleteWith(resp)
	return nil
}

// deniedTopic returns TOPIC_AUTHORIZATION_FAILED for a topic. The result has only the name or the id, whichever the client has
// sent.
func deniedTopic(t kmsg.MetadataResponseTopic, byID bool) kmsg.MetadataResponseTopic {
	denied := kmsg.NewMetadataResponseTopic()
	denied.ErrorCode = kerr.TopicAuthorizationFailed.Code
	if byID {
		denied.TopicID = t.TopicID
	} else {
		denied.Topic = t.Topic
	}
	return denied
}
