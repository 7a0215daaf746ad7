package cluster

import "github.com/twmb/franz-go/pkg/kmsg"

// Versions returns the versions of an API that a broker supports. Both are -1 if it lacks the API, or if resp is nil.
func Versions(resp *kmsg.ApiVersionsResponse, key kmsg.Key) (first, last int16) {
	if resp == nil {
		return -1, -1
	}
	for _, k := range resp.ApiKeys {
		if k.ApiKey == key.Int16() {
			return k.MinVersion, k.MaxVersion
		}
	}
	return -1, -1
}

// MaxVersion returns the highest version of an API that a broker supports. It is -1 if the broker lacks the API, or if resp is
// nil.
func MaxVersion(resp *kmsg.ApiVersionsResponse, key kmsg.Key) int16 {
	_, last := Versions(resp, key)
	return last
}
