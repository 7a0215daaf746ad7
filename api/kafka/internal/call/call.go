// Package call is the contract between a connection and the handlers of its requests. A handler gets a Call, checks the
// client's rights, asks the coordinator, and names the function that builds the response. The connection owns the order
// of responses.
package call

import (
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/groupconfig"
	"github.com/kcoord/kcoord/api/kafka/internal/regexes"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator/group"
)

// Call is one request in flight. After the response was written, another request uses the call and its memory.
type Call struct {
	Conn        Conn
	Server      *Server
	API         *API
	Version     int16
	Correlation int32
	Began       time.Time

	// Complete takes the coordinator's reply. It must be called once, from any goroutine, and does not block. It is a
	// field, so that passing it to the coordinator allocates nothing.
	Complete func(group.Response, error)
	// Respond builds the response from the coordinator's reply. If it is nil, that reply is itself the response.
	Respond ResponseFunc
	// ThrottleMillis is the longest throttle time of the broker's responses to this call.
	ThrottleMillis int32
	// IsRepeated means that kcoord retries the request after a failed attempt. That attempt has already counted its error in the
	// metrics.
	IsRepeated bool

	parts   []Part
	missing atomic.Int64 // number of parts that the coordinator has not sent

	// Handlers decode frequent requests into the following fields, so that they can reuse the memory.
	Heartbeat kmsg.HeartbeatRequest
	Consumer  ConsumerHeartbeat
	Offsets   interface{ Clear() } // nil until package offsets needs it
}

// ConsumerHeartbeat is the memory of a ConsumerGroupHeartbeat.
type ConsumerHeartbeat struct {
	Request  kmsg.ConsumerGroupHeartbeatRequest
	Settings group.ConsumerSettings
	Reply    group.ConsumerReply
	Groups   Groups // the coordinator to which the request was sent
}

// CompleteWith completes a call with a ready-made response, without asking the coordinator.
func (k *Call) CompleteWith(resp kmsg.Response) { k.Complete(resp, nil) }

// Reset prepares a call for another request.
func (k *Call) Reset() {
	k.Conn, k.Server, k.Respond, k.parts, k.ThrottleMillis, k.IsRepeated = nil, nil, nil, nil, 0, false
	if k.API.Key == kmsg.ConsumerGroupHeartbeat {
		k.Consumer = ConsumerHeartbeat{}
	}
	if k.Offsets != nil {
		k.Offsets.Clear()
	}
}

// Server is the part of a server that all its handlers share.
type Server struct {
	Topics            *upstream.Topics
	OffsetsPartitions int32 // number of partitions of __consumer_offsets
	GroupSettings     *groupconfig.Cache
	Regexes           *regexes.Resolver
	HasConsumerGroups func() bool // whether the settings and group.version allow the protocol of KIP-848
	OnlyClassicGroups bool        // the settings forbid that protocol
	Log               zerolog.Logger
}

// LookupTopics returns a Lookup for the topics of one request.
func (s *Server) LookupTopics() *upstream.Lookup { return s.Topics.Lookup(s.OffsetsPartitions) }
