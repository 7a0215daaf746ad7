package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// maxSearchedBytes is the size of the largest request that kcoord decodes to find out whether it concerns the settings of a group
// or of a voter in the quorum. If a larger request changes a group's settings, kcoord notices the change at the next periodic
// refresh.
const maxSearchedBytes = 256 << 10

// alteredGroups returns the groups whose settings a request of n bytes changes. It does not consume the request, and
// leaves a malformed one to the broker.
func (c *directConn) alteredGroups(a *call.API, h wire.Header, n int) (groups []string, err error) {
	if a.Key != kmsg.IncrementalAlterConfigs && a.Key != kmsg.AlterConfigs || n > maxSearchedBytes {
		return nil, nil
	}
	b, err := c.gather(a, &h, n)
	if errors.Is(err, wire.ErrMalformed) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	d := wire.NewDecoder(b[h.Size:], h.Version >= a.Flexible)
	for resources := d.ArrayLen(3); resources > 0 && !d.Malformed; resources-- {
		kind, name := d.Next(1), d.RequiredString()
		if !d.Malformed && kmsg.ConfigResourceType(kind[0]) == kmsg.ConfigResourceTypeGroupConfig {
			groups = append(groups, string(name))
		}
		for configs := d.ArrayLen(3); configs > 0 && !d.Malformed; configs-- {
			d.RequiredString()
			if a.Key == kmsg.IncrementalAlterConfigs {
				d.Next(1) // the operation
			}
			d.NullableString()
			d.SkipTags()
		}
		d.SkipTags()
	}
	return groups, nil
}

// groupSettingsChanged expires the cached settings of these groups, on this node and on the quorum's leader. The groups' next
// heartbeats then read the settings again.
func (s *Server) groupSettingsChanged(groups []string) {
	s.o.Upstream.GroupSettingsChanged(groups)
	if leader := s.latestRole().Leader; leader != nil {
		leader.GroupSettingsChanged(groups)
	}
}
