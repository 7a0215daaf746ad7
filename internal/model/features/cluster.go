package features

import "github.com/twmb/franz-go/pkg/kmsg"

// kcoord adds these tagged fields to the ApiVersions responses that its own commands get.
const (
	brokerTag   = 0x6b6366 // "kcf": holds the broker's finalized feature levels
	ownScopeTag = 0x6b6373 // "kcs": present if UpdateFeatures changes only kcoord's records, not the cluster
)

// AttachBroker copies the finalized features from the broker's response into a tagged field of kcoord's response resp. The
// argument broker may be nil. If meansCluster is false, AttachBroker also adds ownScopeTag.
func AttachBroker(resp, broker *kmsg.ApiVersionsResponse, meansCluster bool) {
	if broker != nil {
		levels := kmsg.ApiVersionsResponse{Version: 3, FinalizedFeatures: broker.FinalizedFeatures}
		resp.UnknownTags.Set(brokerTag, levels.AppendTo(nil))
	}
	if !meansCluster {
		resp.UnknownTags.Set(ownScopeTag, nil)
	}
}

// OfBroker extracts the values that AttachBroker has added to an ApiVersions response of kcoord. The result broker has the
// broker's finalized features. It is nil if an older release of kcoord sent the response.
func OfBroker(resp *kmsg.ApiVersionsResponse) (broker *kmsg.ApiVersionsResponse, meansCluster bool) {
	isOwnScope := false
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		if levels := (&kmsg.ApiVersionsResponse{Version: 3}); tag == brokerTag && levels.ReadFrom(value) == nil {
			broker = levels
		}
		isOwnScope = isOwnScope || tag == ownScopeTag
	})
	return broker, broker != nil && !isOwnScope
}
