//go:build kafka && full

package difftest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const slots = 5

var (
	transactions = flag.Bool("transactions", false, "run only sequences of transactions")
	restarts     = flag.Bool("restarts", false, "kill and restart kcoord within sequences, which then run one at a time")
)

// op is one request. Its content is derived from the seed, so that both targets get the same request.
type op struct {
	kind    string
	version int16
	slot    int
	seed    uint64
}

func (o op) String() string {
	return fmt.Sprintf("%s/%d slot %d seed %d", o.kind, o.version, o.slot, o.seed)
}

// mayPark reports whether the response may come late or never.
func (o op) mayPark() bool {
	return o.kind == "join" || o.kind == "joinFresh" || o.kind == "sync" || o.kind == "wait" || o.kind == "disconnect"
}

// sendsNothing reports whether the op sends no request, so that there is no response to compare.
func (o op) sendsNothing() bool {
	return o.kind == "crash" || o.kind == "burst" || strings.HasSuffix(o.kind, "Topic")
}

// dependsOnEmptyGroups reports whether the response depends on the existence of a group without members.
func (o op) dependsOnEmptyGroups() bool {
	return slices.Contains([]string{"describe", "list", "fetch", "delete", "deleteOffsets", "commit", "txnCommit"}, o.kind)
}

// usesOwnLog reports whether the op uses the sequence's own topic for records.
func (o op) usesOwnLog() bool {
	return slices.Contains([]string{"addPartitions", "produce", "offsets", "read", "producers", "markers", "markersAhead", "unserved"}, o.kind)
}

// kinds lists the ops of ordinary sequences. Each has a weight, a lowest version and a highest version.
var kinds = []opKind{
	{"join", 26, 0, 9}, {"sync", 18, 0, 5}, {"heartbeat", 9, 0, 4}, {"leave", 6, 0, 5}, {"commit", 14, 2, 10},
	{"fetch", 8, 1, 10}, {"describe", 6, 0, 6}, {"list", 4, 0, 5}, {"deleteOffsets", 4, 0, 0}, {"delete", 3, 0, 3},
	{"rejoinAll", 8, 0, 9}, {"find", 1, 0, 6}, {"joinFresh", 4, 0, 9}, {"unserved", 1, 0, 1}, {"disconnect", 2, 0, 0},
}

// txnKinds are added in half of the sequences.
var txnKinds = []opKind{
	{"init", 12, 0, 5}, {"addPartitions", 12, 0, 5}, {"addOffsets", 10, 0, 4}, {"txnCommit", 24, 0, 6},
	{"endTxn", 18, 0, 5}, {"describeTxns", 6, 0, 0}, {"listTxns", 3, 0, 2}, {"markers", 4, 1, 2},
	{"produce", 36, 3, 13}, {"offsets", 5, 2, 10}, {"read", 5, 4, 17}, {"producers", 2, 0, 0},
}

// timedKinds are added in a third of the sequences, which have short timeouts.
var timedKinds = []opKind{{"wait", 16, 0, 0}, {"rejoinAll", 8, 0, 9}}

// crashing lists the ops of sequences in which kcoord is killed. They test state that survives a restart.
var crashing = append([]opKind{
	{"commit", 20, 2, 10}, {"fetch", 10, 1, 10}, {"describe", 3, 0, 6}, {"deleteOffsets", 6, 0, 0}, {"delete", 4, 0, 3}, {"crash", 8, 0, 0},
}, txnKinds...)

type opKind struct {
	name     string
	weight   int
	min, max int16
}

func generate(seed uint64, n int) []op {
	r := rand.New(rand.NewPCG(seed, 1))
	kinds, consumers := kinds, consumerUseOf(seed)
	switch {
	case consumers.enabled:
		kinds = consumers.kinds(r)
	case *restarts:
		kinds = crashing
	case *transactions:
		kinds = slices.Concat(txnKinds, []opKind{{"commit", 4, 2, 10}, {"fetch", 8, 1, 10}})
	case r.IntN(2) == 0:
		kinds = slices.Concat(kinds, txnKinds)
	}
	if timed(seed) {
		kinds = slices.Concat(kinds, timedKinds)
	}
	if changesTopics(seed) {
		kinds = slices.Concat(kinds, topicKinds)
	}
	if bursting(seed) {
		kinds = slices.Concat(kinds, brokerKinds)
	}
	clients := 1 + r.IntN(slots)
	var ops []op
	if changesTopics(seed) {
		ops = append(ops, op{"makeTopic", 0, 0, 2}, op{"makeTopic", 0, 0, 6})
	}
	switch {
	case consumers.migrates && r.IntN(2) == 0:
		ops = append(ops, opKind{"rejoinAll", 1, 0, 9}.ops(r, clients)...)
	case consumers.enabled:
		for slot := range clients {
			ops = append(ops, op{"consumerJoin", 1, slot, r.Uint64() &^ 1})
		}
	}
	if consumers.enabled {
		n += len(ops)
	}
	for len(ops) < n {
		ops = append(ops, drawKind(r, kinds).ops(r, clients)...)
	}
	for _, v := range []int16{1, 5, 8, 10} {
		ops = append(ops, op{"fetch", v, 0, seed << 1})
	}
	// After markersAhead, Kafka's partitions refuse markers of transaction version 1. So the transactions must end with
	// version 2.
	if r.IntN(4) == 0 {
		for slot := range txnIDs {
			ops = append(ops, op{"markersAhead", 2, slot, seed << 1}, op{"endTxn", 5, slot, seed << 1})
		}
	}
	ops = append(ops, op{"endTxn", 3, 0, seed << 1}, op{"endTxn", 5, 1, seed << 1}, op{"describeTxns", 0, 0, seed << 1}, op{"fetch", 8, 0, seed<<1 + 4})
	if slices.ContainsFunc(ops, func(o op) bool { return o.kind == "produce" }) {
		ops = append(ops, op{"producers", 0, 0, seed << 1})
		for i := range uint64(4) { // several requests, because their isolation level is random
			ops = append(ops, op{"offsets", 7, 0, seed<<3 + 2*i})
		}
		ops = append(ops, op{"read", 11, 0, seed << 1}, op{"read", 13, 0, seed << 1})
	}
	return append(ops, op{"describe", 5, 0, seed << 1}, op{"list", 5, 0, seed << 1}, op{"leave", 4, 0, 2}, op{"delete", 2, 0, seed << 1})
}

func drawKind(r *rand.Rand, kinds []opKind) opKind {
	total := 0
	for _, k := range kinds {
		total += k.weight
	}
	at := r.IntN(total)
	for _, k := range kinds {
		if at -= k.weight; at < 0 {
			return k
		}
	}
	panic("the weights do not add up")
}

// ops returns one op of this kind, or the ops of a successful rebalance.
func (k opKind) ops(r *rand.Rand, clients int) (ops []op) {
	v := k.version(r)
	switch k.name {
	case "rejoinAll":
		for s := range clients {
			ops = append(ops, op{"join", v, s, r.Uint64() &^ 1}, op{"join", v, s, r.Uint64() &^ 1})
		}
		for s := range clients {
			ops = append(ops, op{"sync", min(v, 5), s, r.Uint64() &^ 1})
		}
	case "reconcileAll":
		for s := range 2 * clients {
			ops = append(ops, op{"consumerHeartbeat", v, s % clients, r.Uint64() &^ 1})
		}
	default:
		ops = append(ops, op{k.name, v, r.IntN(clients), r.Uint64() | 1})
	}
	return ops
}

func (k opKind) version(r *rand.Rand) int16 {
	v := k.min + int16(r.IntN(int(k.max-k.min)+1))
	if k.name == "produce" && *transactionVersion != "2" {
		v = min(v, 11) // clients use the later versions only with transaction version 2
	}
	return v
}

// timed reports whether a sequence sometimes waits until sessions, rebalances and transactions have timed out.
func timed(seed uint64) bool {
	return !*restarts && rand.New(rand.NewPCG(seed, 5)).IntN(3) == 0
}

// draw builds the request of an op from random numbers. Ops with an even seed are well-behaved.
type draw struct {
	*rand.Rand
	o           op
	t           *target
	s           *sequence
	wellBehaved bool
}

// misbehaves returns true in one of n cases. For a well-behaved op it always returns false.
func (d *draw) misbehaves(n int) bool { x := d.IntN(n) == 0; return x && !d.wellBehaved }

func pick[T any](d *draw, xs ...T) T { return xs[d.IntN(len(xs))] }

func (d *draw) weird() string {
	const long = 32767 // both targets close the connection for longer strings
	return pick(d, "", "", "a\xffb", "\xc3", "\xed\xa0\x80", "\x00", "日本𝄞", "..", "a b/c", strings.Repeat("x", 250), strings.Repeat("y", 4097), strings.Repeat("z", long),
		strings.Repeat("é", 3000), strings.Repeat("\xff", 3000))
}

func (d *draw) group() string {
	switch {
	case d.s.weird && d.misbehaves(12):
		if w := d.weird(); w != "" {
			return d.s.prefix + w[:min(len(w), 32700-len(d.s.prefix))]
		}
		if slices.Contains([]string{"join", "sync", "find", "heartbeat", "leave", "commit"}, d.o.kind) {
			return "" // all sequences would share the group with the empty name
		}
	case d.misbehaves(8):
		return d.s.prefix + "other"
	}
	return d.s.prefix + "g"
}

func (d *draw) member() string {
	own, other := d.t.slots[d.o.slot].member, d.t.slots[d.IntN(slots)].member
	switch {
	case d.misbehaves(10):
		return ""
	case d.misbehaves(12):
		return other
	case d.misbehaves(15):
		return "unknown"
	case d.s.weird && d.misbehaves(12):
		return d.weird()
	}
	return own
}

func (d *draw) instance() *string {
	var own *string
	if d.o.slot >= 3 {
		own = kmsg.StringPtr(fmt.Sprint("i", d.o.slot))
	}
	if d.s.weird && d.misbehaves(12) {
		w := d.weird()
		return &w
	}
	if d.misbehaves(10) {
		return pick(d, nil, kmsg.StringPtr("i3"), kmsg.StringPtr("i4"), kmsg.StringPtr("ix"), kmsg.StringPtr(""))
	}
	return own
}

func (d *draw) generation() int32 {
	g := d.t.slots[d.o.slot].generation
	if d.misbehaves(10) {
		return pick(d, g+1, g-1, -1, 0, -2, 1<<31-1)
	}
	if d.s.consumers.enabled && d.misbehaves(4) { // a consumer group accepts some requests with earlier epochs
		return max(g-int32(1+d.IntN(3)), 1)
	}
	return g
}

func (d *draw) topic() string {
	if d.s.weird && d.misbehaves(8) {
		return d.weird()
	}
	if d.s.changesTopics && d.IntN(2) == 0 {
		return d.ownTopic()
	}
	return pick(d, "dt-a", "dt-a", "dt-a", "dt-b", "dt-b", "dt-missing")
}

func (d *draw) topicID() [16]byte {
	if d.s.changesTopics && d.IntN(2) == 0 {
		return d.ownID()
	}
	switch d.IntN(8) {
	case 0:
		return [16]byte{}
	case 1:
		return [16]byte{1, 2, 3}
	case 2, 3, 4:
		return d.t.ids["dt-b"]
	}
	return d.t.ids["dt-a"]
}

func (d *draw) partition() int32 {
	if d.misbehaves(12) {
		return pick[int32](d, -1, 4, 1000, 1<<31-1, -1<<31)
	}
	return int32(d.IntN(4))
}

// protocolType returns the sequence's protocol type. Only groups of the type "consumer" have subscriptions.
func (d *draw) protocolType() string {
	if d.misbehaves(20) {
		return pick(d, "", "consumer", "connect", "other")
	}
	return d.s.protocolType
}

func (d *draw) protocols() []kmsg.JoinGroupRequestProtocol {
	var ps []kmsg.JoinGroupRequestProtocol
	if d.misbehaves(25) {
		return ps
	}
	// Each of these names has its own bucket in a Java HashMap. If two names shared a bucket and had equally many
	// votes, Kafka's choice between them would be random.
	names := []string{"range", "roundrobin", "x", "w"}
	d.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	names = names[:1+d.IntN(4)]
	if !d.misbehaves(4) && !slices.Contains(names, "range") { // a name that occurs twice breaks the group in Kafka
		names = append(names, "range")
	}
	if d.s.weird && d.misbehaves(6) {
		names = append(names, d.weird())
	}
	for _, n := range names {
		ps = append(ps, kmsg.JoinGroupRequestProtocol{Name: n, Metadata: d.subscription()})
	}
	return ps
}

func (d *draw) subscription() []byte {
	if d.s.consumers.enabled && !d.misbehaves(20) {
		return d.consumerSubscription()
	}
	switch d.IntN(10) {
	case 0:
		return nil
	case 1:
		return []byte{1, 2, 3}
	}
	m := kmsg.NewConsumerMemberMetadata()
	m.Version = int16(d.IntN(4))
	m.Topics = [][]string{{"dt-a"}, {"dt-b"}, {"dt-a", "dt-b"}, {}}[d.IntN(4)]
	if d.s.changesTopics && d.IntN(2) == 0 {
		m.Topics = append(m.Topics, d.ownTopic())
	}
	return m.AppendTo(nil)
}
