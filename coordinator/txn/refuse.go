package txn

import (
	"math"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
)

// Limit is part of machine.Machine. Only requests that add partitions have a limit, because no other request makes a
// record larger.
func (m *Machine) Limit(req Request) int {
	switch req.(type) {
	case AddPartitions, AddOffsets, AddImplicit, BeginOffsets:
		return machine.MaxBatch
	}
	return math.MaxInt
}

// Refuse is part of machine.Machine. The transaction does not change, and the client gets UNKNOWN_SERVER_ERROR, as from
// Kafka.
func (m *Machine) Refuse(_ time.Time, in machine.Input[Request], out *output) {
	id, _ := in.Req.Entity()
	e := m.dir.Entry(id)
	e.presumed = m.presumedBefore
	out.Reset()
	out.Reply(in.Token, m.refusal(e, in.Req, unknownServerError))
}
