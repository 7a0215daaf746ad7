//go:build kafka

package quorumsoak

import (
	"cmp"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	offsetsTopic      = "offsets"
	offsetsPartitions = 100
)

// pool holds idle connections to one node. Each request has a connection to itself, so a paused node receives new
// requests while earlier ones wait.
type pool struct {
	node *rig.Node
	idle chan *rawclient.Conn
}

func newPools(nodes []*rig.Node) (all []*pool) {
	for _, n := range nodes {
		all = append(all, &pool{node: n, idle: make(chan *rawclient.Conn, 16)})
	}
	return all
}

// ask sends a request once.
func ask[T kmsg.Response](p *pool, req kmsg.Request, resp T) (_ T, err error) {
	var conn *rawclient.Conn
	select {
	case conn = <-p.idle:
	default:
		if conn, err = rawclient.Dial(string(p.node.Address)); err != nil {
			return resp, err
		}
	}
	if _, err = rawclient.Do(conn, req, resp); err == nil {
		select {
		case p.idle <- conn:
			return resp, nil
		default:
		}
	}
	conn.Close()
	return resp, err
}

func (p *pool) commit(req *kmsg.OffsetCommitRequest) error {
	resp, err := ask(p, req, kmsg.NewPtrOffsetCommitResponse())
	if err != nil {
		return err
	}
	for _, partition := range resp.Topics[0].Partitions {
		err = cmp.Or(err, kerr.ErrorForCode(partition.ErrorCode))
	}
	return err
}

// fetch returns a group's offsets for the first partitions.
func (p *pool) fetch(group string, partitions int) ([]int64, error) {
	resp, err := ask(p, rawclient.FetchRequest(group, offsetsTopic, 0, partitions), kmsg.NewPtrOffsetFetchResponse())
	if err != nil {
		return nil, err
	}
	return rawclient.FetchedOffsets(resp)
}

// onAny tries one node after the other, until one succeeds.
func onAny(pools []*pool, try func(*pool) error) (all error) {
	for _, p := range pools {
		err := try(p)
		if err == nil {
			return nil
		}
		all = errors.Join(all, err)
	}
	return all
}
