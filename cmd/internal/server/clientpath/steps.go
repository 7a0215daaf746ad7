package clientpath

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// None is the id of a node or a broker that is unknown, or that does not exist in this set-up.
const None int32 = -1

// View is what a node knows about its set-up.
type View struct {
	Instance string // the id of this process, or of its quorum
	// Node and Leader are ids in the quorum. Both are None if kcoord runs alone, and Leader is None during an election.
	Node, Leader int32
	IsGateway    bool
	// Broker is the broker behind a sidecar. Brokers lists all other brokers that clients reach through kcoord.
	Broker  int32
	Brokers []int32
	// HasDataBrokers means that some brokers have no sidecar. Clients then send requests for the coordinator to any of the
	// sidecars, and not only to the leader.
	HasDataBrokers bool
	// Skipped is the name of a listener that is not tested, or empty.
	Skipped string
}

func (v View) leads() bool { return v.Node == v.Leader }

// Listener is a port of this node for clients.
type Listener struct {
	Name       string // empty if the node has only one listener
	Advertised string // empty if each client gets the address to which it has connected
	// Enter connects to the port, logs in, and asks for Metadata and for the coordinator.
	Enter func(context.Context) (*kmsg.MetadataResponse, *kmsg.FindCoordinatorResponse, error)
	// Identify asks who responds on an address. The certificate is nil without TLS.
	Identify func(ctx context.Context, address string) (upstream.Responder, *x509.Certificate, error)
}

// stepID identifies a step of the connection test, such as the connection to one address. It stays the same when the test is
// repeated.
type stepID struct {
	goal    string // what the client wants to reach, such as "node 2 on listener A"
	address string // empty for the connection to this node's own socket
}

// inMetadata stands in for the address if a step of the connection test opens no connection. Such a step only checks whether the
// Metadata or FindCoordinator response lists an address.
const inMetadata = "metadata"

// step is the outcome of one step of the test, such as the connection to one address, in one round.
type step struct {
	stepID
	isOwn    bool // the step tests an address at which clients should find this node
	isNeeded bool // a failure affects clients now, and not only if this node becomes the leader
	// isLearning means that a success of this step is recorded, but a failure is ignored. A sidecar that does not lead may test
	// the addresses of other brokers in this way. If it becomes the leader, it then already knows which addresses can work.
	isLearning bool

	failure        string // why the step has failed; empty after a success
	isWrong        bool   // there was an answer, and it was wrong
	isBypass       bool
	isUnanswered   bool
	awaitsElection bool // the node that has answered knows no leader
}

// target is an address that clients get, with the node that must respond there.
type target struct {
	step
	source string // who gives the address to clients, as a phrase for the text of a failure
	node   int32  // the node that must respond, or None if any node may
	// hasRecords means that clients also produce and fetch records at this address. So they need the address even if this node is
	// not the leader of the quorum.
	hasRecords bool
}

// entrance is a listener for clients, with the state that the connection test keeps about its earlier attempts.
type entrance struct {
	Listener
	pacer  pacer
	memory *memory // does not change while try runs
}

// try runs the connection test once at this listener, and returns the outcome of each step.
func (e *entrance) try(ctx context.Context, v View, learns bool) []step {
	var metadata *kmsg.MetadataResponse
	var found *kmsg.FindCoordinatorResponse
	err := e.pacer.attempt(ctx, "", e.memory.knows(e.stepTo(nodeName(v.Node), "")), func(ctx context.Context) (err error) {
		metadata, found, err = e.Enter(ctx)
		return err
	})
	steps := []step{e.entering(v, err)}
	if err != nil && e.pacer.hasWorked("") { // this node's own socket used to work and now fails, so the remaining tests would fail for the same reason
		return steps
	}
	var targets []target
	if e.Advertised != "" {
		targets = append(targets, e.toSelf(v, "it advertises", e.Advertised))
	}
	if err == nil {
		brokers := map[int32]string{}
		for _, b := range metadata.Brokers {
			brokers[b.NodeID] = hostPort(b.Host, b.Port)
		}
		targets = slices.Concat(targets, e.toOwnBroker(v, brokers), e.toCoordinator(v, brokers, found), e.toBrokers(v, brokers, learns))
	}
	return append(steps, e.visit(ctx, v, targets)...)
}

func (e *entrance) entering(v View, err error) step {
	s := step{stepID: e.stepTo(nodeName(v.Node), ""), isNeeded: true}
	if err != nil {
		s.failure = "a connection with kcoord's account gets no answer there (" + describe(err) + ")"
		s.isUnanswered = isTimeout(err) || wasClosed(err) // a refused login is an answer
	}
	return s
}

func (e *entrance) stepTo(goal, address string) stepID {
	if e.Name != "" {
		goal += " on listener " + e.Name
	}
	return stepID{goal, address}
}

func (e *entrance) toSelf(v View, source, address string) target {
	isNeeded := v.leads() || v.HasDataBrokers
	return target{step: step{stepID: e.stepTo(nodeName(v.Node), address), isOwn: true, isNeeded: isNeeded}, source: source, node: v.Node}
}

// toOwnBroker returns the targets for a sidecar's own broker. They test the address that Metadata lists for that broker, because
// many clients look up the coordinator's address by that broker's id.
func (e *entrance) toOwnBroker(v View, brokers map[int32]string) []target {
	if v.IsGateway {
		return nil
	}
	address, isListed := brokers[v.Broker]
	t := e.toSelf(v, advertises(v.Broker), address)
	t.hasRecords = true
	if !isListed {
		t.address = inMetadata
		t.fail("no running broker advertises its address")
		return []target{t}
	}
	listed := e.toSelf(v, "", inMetadata)
	return []target{listed, t}
}

// toCoordinator returns the leader's addresses as targets. It includes both the address in FindCoordinator's answer and the
// address in Metadata, because clients differ in which one they use.
func (e *entrance) toCoordinator(v View, brokers map[int32]string, found *kmsg.FindCoordinatorResponse) []target {
	isElection := v.Node != None && v.Leader == None
	lacksBrokerID := v.leads() && !v.IsGateway && v.Broker == None // toOwnBroker already reports the missing broker id
	if isElection || lacksBrokerID {
		return nil
	}
	to := func(source, address string) target {
		return target{step: step{stepID: e.stepTo(nodeName(v.Leader), address), isNeeded: true}, source: source, node: v.Leader}
	}
	named := target{step: step{stepID: e.stepTo("the coordinator", inMetadata), isNeeded: true}}
	address, isListed := brokers[found.NodeID]
	switch err := kerr.ErrorForCode(found.ErrorCode); {
	case err != nil:
		named.fail("%s answers FindCoordinator with %s", nodeName(v.Node), describe(err))
		return []target{named}
	case !isListed:
		named.fail("%s names broker %d as the coordinator, but its Metadata lacks that broker", nodeName(v.Node), found.NodeID)
		return []target{named}
	}
	source := advertises(found.NodeID)
	if v.IsGateway {
		source = "it advertises"
	}
	return []target{named, to(source, address), to("it advertises", hostPort(found.Host, found.Port))}
}

// toBrokers returns the addresses of all brokers that clients reach through kcoord. If each broker has a sidecar, there can be
// many addresses. In that case a follower stops testing another broker's address once that address has worked.
func (e *entrance) toBrokers(v View, brokers map[int32]string, learns bool) (targets []target) {
	isLearning := !v.IsGateway && !v.HasDataBrokers && !v.leads()
	for _, id := range slices.Sorted(maps.Keys(brokers)) {
		if !slices.Contains(v.Brokers, id) || isLearning && (!learns || e.memory.knows(stepID{address: brokers[id]})) {
			continue
		}
		source := advertises(id)
		if v.IsGateway {
			source = "the gateway advertises"
		}
		s := step{stepID: e.stepTo(fmt.Sprint("broker ", id), brokers[id]), isNeeded: true, isLearning: isLearning}
		targets = append(targets, target{step: s, source: source, node: None})
	}
	return targets
}

// answer identifies the process that responds on an address.
type answer struct {
	upstream.Responder
	certificate *x509.Certificate
	err         error
}

// visit connects once to each address of the targets.
func (e *entrance) visit(ctx context.Context, v View, targets []target) (steps []step) {
	answers := map[string]*answer{}
	var running sync.WaitGroup
	for _, t := range targets {
		if t.address == inMetadata || answers[t.address] != nil {
			continue
		}
		a := &answer{}
		answers[t.address] = a
		running.Go(func() {
			a.err = e.pacer.attempt(ctx, t.address, e.memory.knows(stepID{address: t.address}), func(ctx context.Context) (err error) {
				a.Responder, a.certificate, err = e.Identify(ctx, t.address)
				return err
			})
		})
	}
	running.Wait()
	for _, t := range targets {
		if a := answers[t.address]; a != nil {
			t.check(v, a)
		}
		steps = append(steps, t.step)
	}
	return steps
}

// check records in the target what is wrong with the answer from its address, if anything.
func (t *target) check(v View, a *answer) {
	at := t.source + " " + t.address + ", "
	host, _, _ := net.SplitHostPort(t.address)
	isOtherNode := t.node != None && a.HasNode && a.Node != t.node
	isOlderNode := t.isOwn && v.Node != None && !a.HasNode
	// In a container, a loopback address leads back to this node, even if clients outside the container reach another node there.
	mayBeOutside := isOtherNode && a.Node == v.Node && (host == "localhost" || net.ParseIP(host).IsLoopback())
	t.isNeeded = t.isNeeded || t.hasRecords && a.Instance != v.Instance
	switch {
	case a.err != nil:
		t.failure = at + "where kcoord gets no answer (" + describe(a.err) + ")"
		t.isUnanswered = true
	case a.Instance == "":
		t.fail("%swhich leads directly to a broker", at)
		t.isBypass = true
	case a.Instance != v.Instance:
		t.fail("%swhich leads to another kcoord with its own groups", at)
	case mayBeOutside:
		t.failure = at + fmt.Sprintf("which leads from the machine of node %d back to node %[1]d", v.Node)
	case isOtherNode:
		t.fail("%swhich leads to node %d", at, a.Node)
	case isOlderNode:
		t.fail("%swhich leads to another node", at)
	case a.certificate != nil && time.Now().After(a.certificate.NotAfter):
		t.fail("%swhose certificate has expired", at)
	case a.certificate != nil && a.certificate.VerifyHostname(host) != nil: // not a wrong answer, because some clients do not check the name
		t.failure = at + "whose certificate does not name that host"
	case a.LacksLeader && v.Leader != None:
		t.failure, t.awaitsElection = at+"whose node reaches no leader", true
	}
}

// fail notes a wrong answer.
func (s *step) fail(format string, args ...any) {
	s.failure, s.isWrong = fmt.Sprintf(format, args...), true
}

func nodeName(id int32) string {
	if id == None {
		return "kcoord"
	}
	return fmt.Sprint("node ", id)
}

func advertises(broker int32) string { return fmt.Sprintf("broker %d advertises", broker) }

func hostPort(host string, port int32) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }

// describe returns the text of an error without the parts that change with each attempt, such as the local port.
func describe(err error) string {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Message
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return dns.Err
	}
	if isTimeout(err) {
		return "no response in time"
	}
	if wasClosed(err) {
		return "the connection was closed"
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err.Error()
	}
	return err.Error()
}

func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed)
}

func wasClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
