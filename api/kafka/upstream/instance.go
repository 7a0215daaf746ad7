package upstream

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// SoftwareName is the client name in ApiVersions requests of kcoord and its commands. If another kcoord gets such a
// request, its response contains the random id of its process, which is called its instance.
const SoftwareName = "kcoord"

// QuorumPrefix is the prefix of a quorum's instance id. All nodes share this id, because they have the same groups.
const QuorumPrefix = "quorum-"

// instanceTag is the tagged field that contains the instance in ApiVersions responses. Kafka's own tags are small
// numbers.
const instanceTag = 0x6b636f // "kco"

// SetInstance adds the instance of this kcoord to an ApiVersions response. The version must be at least 3.
func SetInstance(resp *kmsg.ApiVersionsResponse, instance string) {
	resp.UnknownTags = kmsg.Tags{}
	resp.UnknownTags.Set(instanceTag, []byte(instance))
}

// Instance returns the instance of the kcoord at the other end of a new connection, or "" if it is not a kcoord.
// Addresses cannot identify a kcoord, because it can have many addresses: several names, networks, mapped ports and
// gateway ports. Close the connection afterwards: a broker accepts only one ApiVersions request before a SASL login.
func Instance(ctx context.Context, nc net.Conn) (instance string, err error) {
	l := &link{nc: nc, timeout: 3 * time.Second, onVersions: func(resp *kmsg.ApiVersionsResponse) {
		resp.UnknownTags.Each(func(tag uint32, value []byte) {
			if tag == instanceTag {
				instance = string(value)
			}
		})
	}}
	if err := l.requestVersions(ctx); err != nil {
		return "", err
	}
	return instance, nc.SetDeadline(time.Time{})
}
