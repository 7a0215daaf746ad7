package features

import "github.com/twmb/franz-go/pkg/kmsg"

// brokerTag is the tagged field of an ApiVersions response in which kcoord gives its commands the broker's own levels.
const brokerTag = 0x6b6366 // "kcf"

// AttachBroker adds the finalized features of a broker's response, which may be nil, to kcoord's response.
func AttachBroker(resp, broker *kmsg.ApiVersionsResponse) {
	if broker != nil {
		levels := kmsg.ApiVersionsResponse{Version: 3, FinalizedFeatures: broker.FinalizedFeatures}
		resp.UnknownTags.Set(brokerTag, levels.AppendTo(nil))
	}
}

// OfBroker returns the features that AttachBroker has added. The response of an older kcoord has none.
func OfBroker(resp *kmsg.ApiVersionsResponse) (broker *kmsg.ApiVersionsResponse) {
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		if levels := (&kmsg.ApiVersionsResponse{Version: 3}); tag == brokerTag && levels.ReadFrom(value) == nil {
			broker = levels
		}
	})
	return broker
}
