package proxy

import (
	"encoding/binary"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// The responses of six APIs contain the brokers' addresses. Everything around them is relayed without changes:
//
//	Metadata, DescribeCluster   the list of brokers, near the start
//	Produce v10+, Fetch v16+    NodeEndpoints, a tagged field at the very end. It exists if a partition's leader has
//	                            moved (KIP-951)
//	ShareFetch,                 NodeEndpoints, the last field before the tagged ones. It is empty unless a partition's
//	ShareAcknowledge            leader has moved
//
// DescribeQuorum contains the addresses of controllers, and no client of a gateway connects to those.
const (
	keyProduce          = int16(kmsg.Produce)
	keyFetch            = int16(kmsg.Fetch)
	keyShareFetch       = int16(kmsg.ShareFetch)
	keyShareAcknowledge = int16(kmsg.ShareAcknowledge)
	keyMetadata         = int16(kmsg.Metadata)
	keyDescribeCluster  = int16(kmsg.DescribeCluster)
)

// hasAddresses reports whether a response can contain the brokers' addresses.
func hasAddresses(key, version int16) bool {
	switch key {
	case keyProduce:
		return version >= 10
	case keyFetch:
		return version >= 16
	case keyMetadata, keyDescribeCluster, keyShareFetch, keyShareAcknowledge:
		return true
	}
	return false
}

// addresses is a rewriter that puts a gateway's addresses into a response, in place of the brokers' own.
type addresses struct {
	gateway *Gateway
	host    string // the host that the client has connected to
	extra   []ExtraBroker
}

// ExtraBroker is an entry in Metadata or DescribeCluster that is not a broker of the cluster. It has no partitions and no rack.
type ExtraBroker struct {
	ID      int32
	Address Address
}

func (b *BrokerConn) addresses(client net.Conn) addresses {
	if b.host == "" {
		b.host, _, _ = net.SplitHostPort(client.LocalAddr().String())
	}
	return addresses{gateway: b.gateway, host: b.host}
}

// brokerList describes how a list of brokers is encoded.
type brokerList struct {
	flexible, hasRack bool
	hasFenced         bool
	isEmptyOnError    bool // an empty list means that the response has an error, so no extra brokers are added
}

// rewrite reads a list of brokers from w, and appends it to out with the gateway's addresses. It leaves out the brokers that have
// no address at the gateway. The second result has the ids of the appended brokers that are not fenced.
func (a addresses) rewrite(l brokerList, w *wire.Walker, out []byte) (_ []byte, usable []int32) {
	type broker struct {
		id        int32
		address   Address
		rest, end int // the fields after the port, as positions in w.Walked
	}
	var all []broker
	w.Array(l.flexible, func() {
		id := w.Int32()
		w.SkipString(l.flexible)
		w.Int32()
		b := broker{id: id, rest: w.Pos}
		if l.hasRack {
			w.SkipString(l.flexible)
		}
		isFenced := l.hasFenced && w.Uvarint() != 0
		if l.flexible {
			w.SkipTags()
		}
		b.end = w.Pos
		address, ok := a.gateway.Address(id, a.host)
		b.address = address
		if ok && w.Err == nil {
			all = append(all, b)
			if !isFenced {
				usable = append(usable, id)
			}
		}
	})
	if w.Err != nil {
		return out, nil
	}
	original := w.Walked()
	if len(all) == 0 && l.isEmptyOnError {
		a.extra = nil
	}
	if count := len(all) + len(a.extra); l.flexible {
		out = binary.AppendUvarint(out, uint64(count+1))
	} else {
		out = binary.BigEndian.AppendUint32(out, uint32(count))
	}
	for _, b := range all {
		out = append(l.appendAddress(out, b.id, b.address), original[b.rest:b.end]...)
	}
	for _, b := range a.extra {
		out = l.appendAddress(out, b.ID, b.Address)
		switch {
		case l.hasFenced:
			out = append(out, 0, 0, 0) // a null rack, not fenced, no tags
		case l.flexible:
			out = append(out, 0, 0)
		case l.hasRack:
			out = append(out, 0xff, 0xff)
		}
	}
	return out, usable
}

// appendAddress appends the first fields of a broker's entry: its id, host and port.
func (l brokerList) appendAddress(out []byte, id int32, at Address) []byte {
	out = binary.BigEndian.AppendUint32(out, uint32(id))
	if l.flexible {
		out = binary.AppendUvarint(out, uint64(len(at.Host)+1))
	} else {
		out = binary.BigEndian.AppendUint16(out, uint16(len(at.Host)))
	}
	return binary.BigEndian.AppendUint32(append(out, at.Host...), uint32(at.Port))
}

// appendMetadata reads the start of a Metadata response, up to the controller's id. It appends this part to out, with
// the gateway's addresses.
func (a addresses) appendMetadata(version int16, w *wire.Walker, out []byte) []byte {
	l := brokerList{flexible: version >= 9, hasRack: version >= 1}
	if l.flexible {
		w.SkipTags() // the tags of the header
	}
	if version >= 3 {
		w.Skip(4) // throttle time
	}
	if w.Err != nil {
		return out
	}
	out, usable := a.rewrite(l, w, append(out, w.Walked()...))
	if version == 0 {
		return out
	}
	start := w.Pos
	if version >= 2 {
		w.SkipString(l.flexible) // cluster id
	}
	w.Skip(4)
	if w.Err != nil {
		return out
	}
	out = append(out, w.Walked()[start:]...)
	replaceController(out[len(out)-4:], usable)
	return out
}

// RewriteMetadata gives a decoded Metadata response the gateway's addresses, as Relay does for a forwarded one. The argument
// local is the address that the client has connected to.
func (g *Gateway) RewriteMetadata(resp *kmsg.MetadataResponse, local net.Addr, extra []ExtraBroker) {
	host, _, _ := net.SplitHostPort(local.String())
	var brokers []kmsg.MetadataResponseBroker
	var usable []int32
	for _, b := range resp.Brokers {
		if at, ok := g.Address(b.NodeID, host); ok {
			b.Host, b.Port = at.Host, int32(at.Port)
			brokers, usable = append(brokers, b), append(usable, b.NodeID)
		}
	}
	for _, b := range extra {
		brokers = append(brokers, kmsg.MetadataResponseBroker{NodeID: b.ID, Host: b.Address.Host, Port: int32(b.Address.Port)})
	}
	resp.Brokers, resp.ControllerID = brokers, reachableController(resp.ControllerID, usable)
}

// appendCluster does the same as appendMetadata for a DescribeCluster response, up to the end of the list of brokers.
func (a addresses) appendCluster(version int16, w *wire.Walker, out []byte) []byte {
	w.SkipTags()
	w.Skip(4 + 2)      // throttle time, error code
	w.SkipString(true) // error message
	if version >= 1 {
		w.Skip(1) // endpoint type
	}
	w.SkipString(true) // cluster id
	w.Skip(4)
	if w.Err != nil {
		return out
	}
	out = append(out, w.Walked()...)
	controller := len(out) - 4
	out, usable := a.rewrite(brokerList{flexible: true, hasRack: true, hasFenced: version >= 2, isEmptyOnError: true}, w, out)
	replaceController(out[controller:], usable)
	return out
}

// replaceController overwrites the controller id in the first four bytes of field with the id that reachableController chooses.
func replaceController(field []byte, usable []int32) {
	binary.BigEndian.PutUint32(field, uint32(reachableController(int32(binary.BigEndian.Uint32(field)), usable)))
}

// reachableController returns the controller's id, or the id of another broker if clients cannot reach the controller. Any broker
// will do, because brokers pass admin requests on to the real controller.
func reachableController(id int32, usable []int32) int32 {
	switch {
	case id < 0 || slices.Contains(usable, id):
		return id
	case len(usable) > 0:
		return usable[0]
	}
	return -1
}

// skipToTail moves w past the topics of a response, to the last fields, which contain the brokers' addresses.
func skipToTail(key, version int16, w *wire.Walker) {
	w.SkipTags() // the tags of the header
	if isShare(key) {
		skipSharePartitions(key, version, w)
		return
	}
	if key == keyProduce {
		w.Array(true, func() {
			skipTopic(w, version)
			w.Array(true, func() {
				w.Skip(4 + 2 + 8 + 8 + 8)
				w.Array(true, func() { // record errors
					w.Skip(4)
					w.SkipString(true)
					w.SkipTags()
				})
				w.SkipString(true)
				w.SkipTags()
			})
			w.SkipTags()
		})
		w.Skip(4) // throttle time
		return
	}
	w.Skip(4 + 2 + 4)
	w.Array(true, func() {
		skipTopic(w, version)
		w.Array(true, func() {
			w.Skip(4 + 2 + 8 + 8 + 8)
			w.Array(true, func() { // aborted transactions
				w.Skip(8 + 8)
				w.SkipTags()
			})
			w.Skip(4)
			w.SkipString(true) // records
			w.SkipTags()
		})
		w.SkipTags()
	})
}

func isShare(key int16) bool { return key == keyShareFetch || key == keyShareAcknowledge }

func skipSharePartitions(key, version int16, w *wire.Walker) {
	skipError := func() {
		w.Skip(2)
		w.SkipString(true)
	}
	w.Skip(4) // throttle time
	skipError()
	if key == keyShareFetch || version >= 2 {
		w.Skip(4) // timeout of the acquisition locks
	}
	w.Array(true, func() {
		w.Skip(16)
		w.Array(true, func() {
			w.Skip(4)
			skipError()
			if key == keyShareFetch {
				skipError() // the error of the acknowledgements
			}
			w.Skip(4 + 4) // current leader
			w.SkipTags()
			if key == keyShareFetch {
				w.SkipString(true)     // records
				w.Array(true, func() { // acquired records
					w.Skip(8 + 8 + 2)
					w.SkipTags()
				})
			}
			w.SkipTags()
		})
		w.SkipTags()
	})
}

func skipTopic(w *wire.Walker, version int16) {
	if version >= firstWithTopicIDs {
		w.Skip(16)
	} else {
		w.SkipString(true)
	}
}
