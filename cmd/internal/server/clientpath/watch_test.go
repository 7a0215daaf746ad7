package clientpath

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// world has the sidecars 1 and 2 in front of the brokers 11 and 12. Node 1 watches, and node 2 leads.
type world struct {
	Watch
	mu          sync.Mutex
	view        View
	hasBroker   bool
	brokers     map[int32]string // hosts
	found       kmsg.FindCoordinatorResponse
	responders  map[string]upstream.Responder // by host
	certificate *x509.Certificate
	refusal     error
	entries     int
	stored      []string
}

func node(id int32) upstream.Responder {
	return upstream.Responder{Instance: "q", HasNode: true, Node: id, HasLeader: true}
}

func inWorld(t *testing.T, before func(*world), test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			view: View{Instance: "q", Node: 1, Leader: 2, Broker: 11, Brokers: []int32{12}}, hasBroker: true,
			brokers: map[int32]string{11: "a", 12: "b"}, found: kmsg.FindCoordinatorResponse{NodeID: 12, Host: "b", Port: 1},
			responders: map[string]upstream.Responder{"a": node(1), "b": node(2), "kafka": {}, "alone": {Instance: "x"}, "old": {Instance: "q"}},
		}
		before(w)
		w.Remember(w.stored, func(lines []string) error {
			w.change(func(w *world) { w.stored = lines })
			return nil
		})
		go w.Run(t.Context(), []Listener{{Advertised: "a:1", Enter: w.enter, Identify: w.identify}}, func() (View, bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.view, w.hasBroker
		})
		time.Sleep(2*followUp + viewInterval/2) // the changes of a test must not coincide with a round
		test(t, w)
	})
}

func (w *world) change(f func(*world)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f(w)
}

func (w *world) enter(context.Context) (*kmsg.MetadataResponse, *kmsg.FindCoordinatorResponse, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.entries++
	m := &kmsg.MetadataResponse{}
	for id, host := range w.brokers {
		m.Brokers = append(m.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: host, Port: 1})
	}
	return m, new(w.found), w.refusal
}

func (w *world) identify(_ context.Context, address string) (upstream.Responder, *x509.Certificate, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, exists := w.responders[strings.TrimSuffix(address, ":1")]
	if !exists {
		return r, nil, &net.OpError{Op: "dial", Err: errors.New("refused")}
	}
	return r, w.certificate, nil
}

func (w *world) result() string {
	r := w.Latest()
	return fmt.Sprintf("{%v %v %s}%s", r.Faults, r.NotVerified, r.Own, r.Unknown)
}

func (w *world) expect(t *testing.T, want string) {
	t.Helper()
	if got := w.result(); got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
}

const healthy = "{[] [] found}"

func TestFaultsFromTheStart(t *testing.T) {
	names := []string{"a", "b"}
	for want, breakIt := range map[string]func(*world){
		"{[] [The path of clients to node 2 is not verified: it advertises localhost:1, which leads from the machine of node 1 back to node 1. If clients fail, check this first] found}": func(w *world) {
			w.found.Host, w.responders["localhost"] = "localhost", node(1)
		},
		healthy: func(w *world) { w.brokers[12], w.found.Host = "old", "old" },
		"{[{Clients bypass kcoord: broker 11 advertises kafka:1, which leads directly to a broker true false true}] [] lost}":                   func(w *world) { w.brokers[11] = "kafka" },
		"{[{Clients bypass kcoord: broker 12 advertises kafka:1, which leads directly to a broker true false true}] [] found}":                  func(w *world) { w.brokers[12] = "kafka" },
		"{[{Clients cannot reach node 1: broker 11 advertises b:1, which leads to node 2 false false false}] [] lost}":                          func(w *world) { w.brokers[11] = "b" },
		"{[{Clients cannot reach node 1: broker 11 advertises old:1, which leads to another node true false false}] [] lost}":                   func(w *world) { w.brokers[11], w.view.HasDataBrokers = "old", true },
		"{[{Clients cannot reach node 1: no running broker advertises its address false false false}] [] lost}":                                 func(w *world) { w.view.Broker = None },
		"{[{Clients cannot reach node 2: it advertises alone:1, which leads to another kcoord with its own groups true false false}] [] found}": func(w *world) { w.found.Host = "alone" },
		"{[{Clients cannot reach the coordinator: node 1 answers FindCoordinator with COORDINATOR_NOT_AVAILABLE true false false}] [] found}": func(w *world) {
			w.found.ErrorCode = kerr.CoordinatorNotAvailable.Code
		},
		"{[{Clients cannot reach the coordinator: node 1 names broker 12 as the coordinator, but its Metadata lacks that broker true false false}] [] found}": func(w *world) {
			delete(w.brokers, 12)
		},
		"{[] [The path of clients to node 1 is not verified: broker 11 advertises c:1, where kcoord gets no answer (refused). If clients fail, check this first] unverified}": func(w *world) {
			w.brokers[11] = "c"
		},
		"{[] [The path of clients to node 1 is not verified: a connection with kcoord's account gets no answer there (no). If clients fail, check this first] found}": func(w *world) { w.refusal = errors.New("no") },
		"{[{Clients cannot reach node 1: it advertises a:1, whose certificate has expired false false false}] [] lost}": func(w *world) {
			w.view.Leader, w.certificate = None, &x509.Certificate{DNSNames: names}
		},
		"{[] [The path of clients to node 1 is not verified: it advertises a:1, whose certificate does not name that host. If clients fail, check this first] unverified}": func(w *world) {
			w.view.Leader, w.certificate = None, &x509.Certificate{DNSNames: names[1:], NotAfter: time.Now().Add(time.Hour)}
		},
	} {
		inWorld(t, breakIt, func(t *testing.T, w *world) { w.expect(t, want) })
	}
}

func TestStepThatHasWorkedGetsPatience(t *testing.T) {
	stop := func(w *world) { delete(w.responders, "b") }
	inWorld(t, func(*world) {}, func(t *testing.T, w *world) {
		for range 3 {
			w.change(stop)
			time.Sleep(Patience)
			w.expect(t, healthy)
			w.change(func(w *world) { w.responders["b"] = node(2) })
			time.Sleep(interval)
		}
		w.change(stop)
		time.Sleep(20 * time.Second)
		w.expect(t, "{[{Clients cannot reach node 2: broker 12 advertises b:1, where kcoord gets no answer (refused) true true false}] [] found}")
		w.change(func(w *world) { w.hasBroker = false })
		time.Sleep(interval)
		w.expect(t, "{[] [] }")
	})
}

// A leader whose address fails hands over, but its broker's clients still need that address.
func TestAlarmOutlastsTheHandover(t *testing.T) {
	for want, isGateway := range map[string]bool{
		"Clients cannot reach node 1: it advertises a:1, where kcoord gets no answer (refused) true":             false,
		"Clients cannot reach broker 11: the gateway advertises a:1, where kcoord gets no answer (refused) true": true,
	} {
		inWorld(t, func(w *world) {
			w.view.Leader, w.view.IsGateway, w.found = 1, isGateway, kmsg.FindCoordinatorResponse{NodeID: 11, Host: "a", Port: 1}
			w.view.Brokers = map[bool][]int32{true: {11, 12}, false: {12}}[isGateway]
		}, func(t *testing.T, w *world) {
			w.change(func(w *world) { delete(w.responders, "a") })
			time.Sleep(Patience + interval)
			w.change(func(w *world) {
				w.view.Leader, w.found = 2, kmsg.FindCoordinatorResponse{NodeID: 12, Host: "b", Port: 1}
			})
			time.Sleep(time.Minute)
			if got := fmt.Sprint(w.Latest()); !strings.Contains(got, want) {
				t.Errorf("want %s in %s", want, got)
			}
			w.change(func(w *world) { w.refusal = errors.New("full") })
			time.Sleep(interval)
			if own := w.Latest().Own; own != Lost {
				t.Errorf("a round without an answer has changed the verdict to %q", own)
			}
		})
	}
}

// A step must have worked before its failure is an alarm, so a node must not wait with new steps.
func TestNewStepsAreTriedAtOnce(t *testing.T) {
	inWorld(t, func(w *world) { w.brokers[13], w.responders["c"] = "c", node(3) }, func(t *testing.T, w *world) {
		w.change(func(w *world) { w.view.Brokers, w.view.HasDataBrokers = []int32{12, 13}, true })
		time.Sleep(time.Second)
		w.change(func(w *world) { delete(w.responders, "c") })
		time.Sleep(Patience + interval)
		w.expect(t, "{[{Clients cannot reach broker 13: broker 13 advertises c:1, where kcoord gets no answer (refused) true true false}] [] found}")
	})
}

func TestRefusedLoginsBecomeRare(t *testing.T) {
	inWorld(t, func(w *world) { w.refusal = errors.New("no") }, func(t *testing.T, w *world) {
		time.Sleep(time.Hour)
		w.change(func(w *world) {
			if w.entries > 15 {
				t.Errorf("%d logins in an hour", w.entries)
			}
			w.refusal = nil
		})
		time.Sleep(maxPause + interval)
		w.expect(t, healthy)
	})
}

// storedByHealthyNode returns what node 1 has stored before its restart.
func storedByHealthyNode(t *testing.T) (stored []string) {
	inWorld(t, func(*world) {}, func(_ *testing.T, w *world) { w.change(func(w *world) { stored = w.stored }) })
	return stored
}

func TestRestartHidesNoOutage(t *testing.T) {
	stored := storedByHealthyNode(t)
	for _, c := range []struct {
		failure string
		breakIt func(*world)
	}{
		{"node 2: broker 12 advertises b:1, where kcoord gets no answer (refused)", func(w *world) { delete(w.responders, "b") }},
		{"node 1: a connection with kcoord's account gets no answer there (no)", func(w *world) { w.refusal = errors.New("no") }},
	} {
		inWorld(t, func(w *world) { w.stored = stored; c.breakIt(w) }, func(t *testing.T, w *world) {
			for range 12 {
				if got := w.Latest(); got.Unknown != "clients may not reach "+c.failure || got.Faults != nil {
					t.Fatalf("after the restart: %s", w.result())
				}
				time.Sleep(time.Second)
			}
			time.Sleep(time.Hour)
			if got := w.Latest().Faults; len(got) != 1 || got[0].Text != "Clients cannot reach "+c.failure {
				t.Errorf("an hour later: %s", w.result())
			}
			w.change(func(w *world) { w.responders["b"], w.refusal = node(2), nil })
			time.Sleep(interval + viewInterval)
			w.expect(t, healthy)
		})
	}
}

func TestOrdinaryRestartRaisesNoAlarm(t *testing.T) {
	stored := storedByHealthyNode(t)
	inWorld(t, func(w *world) { w.stored = stored }, func(t *testing.T, w *world) { w.expect(t, healthy) })
	inWorld(t, func(w *world) { w.stored, w.found.Host = stored, "c" }, func(t *testing.T, w *world) {
		time.Sleep(time.Minute)
		if got := w.Latest(); len(got.NotVerified) != 1 || got.Faults != nil || got.Unknown != "" {
			t.Errorf("a new address: %s", w.result())
		}
	})
}

func TestResultIsUnknownBeforeTheFirstRound(t *testing.T) {
	stored := storedByHealthyNode(t)
	inWorld(t, func(w *world) { w.stored, w.hasBroker = stored, false }, func(t *testing.T, w *world) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got := w.Await(ctx); got.Unknown == "" {
			t.Errorf("got %v", got)
		}
	})
}

func TestElectionHidesNoOutage(t *testing.T) {
	third := func(w *world) { w.brokers[13], w.responders["c"], w.view.Brokers = "c", node(3), []int32{12, 13} }
	elect := func(w *world) {
		w.view.Leader, w.found = 1, kmsg.FindCoordinatorResponse{NodeID: 11, Host: "a", Port: 1}
	}
	inWorld(t, third, func(t *testing.T, w *world) {
		w.change(func(w *world) { delete(w.responders, "c") })
		time.Sleep(time.Hour)
		w.expect(t, healthy) // the leader reports that
		w.change(elect)
		time.Sleep(time.Second)
		const failure = "reach broker 13: broker 13 advertises c:1, where kcoord gets no answer (refused)"
		w.expect(t, healthy+"clients may not "+failure)
		time.Sleep(Patience + interval)
		w.expect(t, "{[{Clients cannot "+failure+" true true false}] [] found}")
	})
	inWorld(t, third, func(t *testing.T, w *world) { // the leader restarts
		time.Sleep(time.Hour)
		w.change(func(w *world) { delete(w.responders, "b"); elect(w) })
		time.Sleep(10 * time.Second)
		w.expect(t, healthy)
	})
}
