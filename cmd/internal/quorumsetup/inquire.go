package quorumsetup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/controller"
	"github.com/kcoord/kcoord/api/ssl"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/storage/quorum"
)

// inheritedKeys decide who coordinates a new name, and whose commits are refused. Each leader applies its own values, so a new
// node needs those of the others.
var inheritedKeys = []string{"broker.groups", "broker.transactional.ids", "transaction.offset.commit.legacy", "transaction.offset.commit.legacy.groups"}

// Info is the part of quorum.Member.Info that a new node reads.
type Info struct {
	// Inherited has the values of inheritedKeys, with "" for a default. It is nil in older releases.
	Inherited map[string]string `json:"inherited,omitempty"`
}

// InfoOf returns the Info of a node with these settings.
func InfoOf(c config.Config) Info {
	i := Info{Inherited: map[string]string{}}
	for _, key := range inheritedKeys {
		i.Inherited[key] = ""
		if x, err := c.Explain(key); err == nil && x.Value != x.Default {
			i.Inherited[key] = x.Value
		}
	}
	return i
}

// Running describes a quorum that a machine can join.
type Running struct {
	Info
	Voters []int32 // node ids
}

// ErrNoQuorum means that no node with a log has answered.
var ErrNoQuorum = errors.New("no node of a running quorum answers")

// Inquire asks the bootstrap servers about their quorum, and changes nothing there. It fails if their answers differ.
func Inquire(ctx context.Context, q config.Quorum, clusterID string) (*Running, error) {
	const handshakeTimeout = 10 * time.Second
	port, err := dialingPort(config.Config{Quorum: q, AuthenticationTimeout: handshakeTimeout})
	if err != nil {
		return nil, err
	}
	defer func() { _ = port.Close() }()
	o := quorum.Options{ClusterID: clusterID, Dial: port.Dial, RequestTimeout: handshakeTimeout / 2}
	answers, errs := make([]quorum.Answer, len(q.BootstrapServers)), make([]error, len(q.BootstrapServers))
	var calls sync.WaitGroup
	for i, address := range q.BootstrapServers {
		calls.Go(func() { answers[i], errs[i] = quorum.Inquire(ctx, o, address) })
	}
	calls.Wait()
	return agree(q.BootstrapServers, answers, errs)
}

func agree(addresses []string, answers []quorum.Answer, errs []error) (found *Running, _ error) {
	var failures []string
	var first int32
	for i, a := range answers {
		var own Info
		switch {
		case errs[i] != nil:
			failures = append(failures, fmt.Sprintf("%s: %v", addresses[i], errs[i]))
			continue
		case json.Unmarshal(a.Member.Info, &own) != nil || own.Inherited == nil:
			return nil, fmt.Errorf("node %d runs an older release of kcoord: upgrade it first", a.Member.Node)
		case found == nil:
			found, first = &Running{Info: own, Voters: a.Voters}, a.Member.Node
		}
		for _, key := range slices.Sorted(maps.Keys(found.Inherited)) {
			if !slices.Contains(inheritedKeys, key) {
				return nil, fmt.Errorf("node %d runs a newer release of kcoord: install that release here", first)
			} else if own.Inherited[key] != found.Inherited[key] {
				return nil, fmt.Errorf("the nodes %d and %d differ in %s: give them the same value, and run kcoord config reload", first, a.Member.Node, key)
			}
		}
	}
	if found == nil {
		return nil, fmt.Errorf("%w (%s)", ErrNoQuorum, strings.Join(failures, "; "))
	}
	return found, nil
}

// dialingPort returns a quorum port that serves nothing.
func dialingPort(c config.Config) (*controller.Port, error) {
	options, err := PortOptions(c, ssl.Open, zerolog.Nop())
	if err != nil {
		return nil, usererror.Mark(err)
	}
	options.Address = "127.0.0.1:0"
	return controller.Listen(options)
}
