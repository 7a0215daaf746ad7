package rig

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BumpEpoch asks for the next epoch, as a client does that recovers from an error (KIP-360).
func (p *Producer) BumpEpoch() {
	p.c.t.Helper()
	p.c.Do("the next epoch of "+p.name, func(leader *Node) error {
		resp, err := Ask[*kmsg.InitProducerIDResponse](leader.Address, &kmsg.InitProducerIDRequest{
			Version: 4, TransactionalID: &p.name, TransactionTimeoutMillis: 600_000, ProducerID: p.id, ProducerEpoch: p.epoch,
		})
		if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err == nil {
			p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
			clear(p.sequences)
		}
		return err
	})
}
